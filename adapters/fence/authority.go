package fence

import (
	"context"
	"strconv"

	"github.com/omnirelay/leadership/core"
)

// These are the HTTP headers and gRPC metadata keys that carry a leader's [Authority]. Each may appear at most once.
const (
	ScopeHeader  = "leadership-scope"  // scope id
	FenceHeader  = "leadership-fence"  // decimal
	TermHeader   = "leadership-term"   // decimal; optional
	LeaderHeader = "leadership-leader" // member id; optional
	TokenHeader  = "leadership-token"  // signed token; optional
)

var headers = []string{ScopeHeader, FenceHeader, TermHeader, LeaderHeader, TokenHeader}

const (
	// MaxFence is the highest valid fencing token or term. JSON and Lua represent it exactly, and the registry never
	// issues a higher one.
	MaxFence uint64 = 1<<53 - 1
	// MaxTokenBytes is the maximum length of a signed token.
	MaxTokenBytes = 4 << 10
)

// Authority identifies the leadership that a call is made under.
type Authority struct {
	Scope  string
	Fence  uint64 // the fencing token, 1 to MaxFence
	Term   uint64 // optional
	Leader string // member id; optional
	// Token is the optional signed token. A guard with a [Verifier] trusts only this field.
	Token string
}

type authorityKey struct{}

// With returns a context that carries a, for use in outgoing calls.
func With(ctx context.Context, a Authority) context.Context {
	return context.WithValue(ctx, authorityKey{}, a)
}

// From returns the authority that ctx carries. At the leader, that is the value passed to [With]. In a guarded handler,
// it is the authority that the guard admitted.
func From(ctx context.Context) (Authority, bool) {
	a, ok := ctx.Value(authorityKey{}).(Authority)
	return a, ok
}

// headers are how a travels; empty: not told.
func (a Authority) headers() map[string]string {
	return map[string]string{ScopeHeader: a.Scope, FenceHeader: decimal(a.Fence), TermHeader: decimal(a.Term), LeaderHeader: a.Leader, TokenHeader: a.Token}
}

func decimal(n uint64) string {
	if n == 0 {
		return ""
	}
	return strconv.FormatUint(n, 10)
}

// parse reads the authority that a call claims. values gives all values of a header.
// Nothing of it is believed yet.
func parse(values func(header string) []string) (a Authority, err error) {
	said := map[string]string{}
	for _, h := range headers {
		v := values(h)
		if len(v) > 1 {
			return Authority{}, core.Invalid(h, "given %d times; want it once", len(v))
		}
		if len(v) == 1 {
			said[h] = v[0]
		}
	}
	if len(said) == 0 {
		return Authority{}, missing(ScopeHeader)
	}
	a = Authority{Scope: said[ScopeHeader], Leader: said[LeaderHeader], Token: said[TokenHeader]}
	if a.Scope != "" {
		err = core.ParseScopeID(a.Scope)
	}
	if err == nil {
		a.Fence, err = parseNumber(FenceHeader, said[FenceHeader])
	}
	if err == nil {
		a.Term, err = parseNumber(TermHeader, said[TermHeader])
	}
	if err == nil && a.Leader != "" {
		err = core.CheckMemberID(LeaderHeader, a.Leader)
	}
	if err == nil && len(a.Token) > MaxTokenBytes {
		err = core.Invalid(TokenHeader, "%d bytes long; at most %d are allowed", len(a.Token), MaxTokenBytes)
	}
	if err != nil {
		return Authority{}, err
	}
	return a, nil
}

// parseNumber reads a number as it is written in one way only: digits, no sign, no
// leading zero. Empty is 0: not told.
func parseNumber(header, text string) (uint64, error) {
	n, _ := strconv.ParseUint(text, 10, 64)
	if decimal(n) != text || n > MaxFence {
		return 0, core.Invalid(header, "%.20q; want a number from 1 to %d", text, MaxFence)
	}
	return n, nil
}
