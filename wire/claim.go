package wire

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A member sends claims to its node, which forwards them to the registrar.

// CheckClaims checks claims against the limits.
func CheckClaims(field string, claims []core.Claim) error {
	if len(claims) > core.MaxClaims {
		return core.Invalid(field, "are %d, at most %d are told at once; tell more in turn", len(claims), core.MaxClaims)
	}
	for i, c := range claims {
		if err := core.ParseScopeID(c.Scope); err != nil {
			return inList(field, i, err)
		}
		if c.Fence == 0 {
			return core.Invalid(fmt.Sprintf("%s[%d].fence", field, i), "is 0, fences count from 1")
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
