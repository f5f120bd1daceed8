package wire

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A member sends claims to its node, which forwards them to the registrar.

// CheckClaims returns an error if there are too many claims, or if one has an invalid scope or fencing token. The
// error names the given field.
func CheckClaims(field string, claims []core.Claim) error {
	if len(claims) > core.MaxClaims {
		return core.Invalid(field, "has %d entries, at most %d are allowed; send the others in later keepalives", len(claims), core.MaxClaims)
	}
	for i, c := range claims {
		if err := core.ParseScopeID(c.Scope); err != nil {
			return inList(field, i, err)
		}
		if c.Fence == 0 {
			return core.Invalid(fmt.Sprintf("%s[%d].fence", field, i), "is 0, but fencing tokens start at 1")
		}
	}
	return nil
}

func claimsProto(claims []core.Claim) (out []*controlpb.Claim) {
	for _, c := range claims {
		out = append(out, &controlpb.Claim{Scope: c.Scope, FenceToken: c.Fence})
	}
	return out
}

func claimsOf(field string, claims []*controlpb.Claim) (out []core.Claim, err error) {
	out = slices.Grow(out, len(claims))
	for i, c := range claims {
		if err := checkPositive("fenceToken", c.GetFenceToken()); err != nil {
			return nil, inList(field, i, err)
		}
		out = append(out, core.Claim{Scope: c.GetScope(), Fence: c.GetFenceToken()})
	}
	return out, CheckClaims(field, out)
}
