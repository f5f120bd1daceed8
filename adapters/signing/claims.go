// Package signing makes leadership verifiable without asking anybody: the registry
// signs tokens that name a leader and its fence, and a resource checks them offline
// against the registry's published keys. A forged or altered fence is refused before
// it can lock the true leader out.
//
// A token is a JWT (RFC 7519) signed with Ed25519 (RFC 8037), of the type
// leadership+jwt; keys are published as a JWK Set (RFC 7517). Keys follows such a set,
// also for those who verify the tokens of other issuers.
package signing

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
)

const (
	// TokenType is the typ header of every token, so that no other JWT signed with
	// the same keys is taken for one (RFC 8725, section 3.11).
	TokenType = "leadership+jwt"
	// MaxTokenBytes bounds a token. The longest that Sign makes is a quarter of it.
	MaxTokenBytes = 4 << 10

	maxNumber = 1 << 53 // numbers of claims stay below it: JavaScript's are exact up to there
)

// Claims are what a token says: this leader leads this scope under this fence.
type Claims struct {
	Cluster   string `json:"iss"` // Sign fills it in
	Leader    string `json:"sub"` // member id
	IssuedAt  int64  `json:"iat"` // seconds since 1970. Sign fills it in, and Expires
	NotBefore int64  `json:"nbf,omitempty"`
	Expires   int64  `json:"exp"`
	Scope     string `json:"scope"`
	ScopeKind string `json:"scopeKind"`
	Term      uint64 `json:"term"` // at least 1, as Fence and Session; all below 2^53
	Fence     uint64 `json:"fence"`
	Session   uint64 `json:"session"`
}

// ClaimsOf are the claims of a leadership.
func ClaimsOf(t core.Token) Claims {
	return Claims{Leader: t.LeaderID, Scope: t.Scope, ScopeKind: t.ScopeKind, Term: t.Term, Fence: t.Fence, Session: uint64(t.Session)}
}

// check holds claims to their limits. The error is a *core.Error.
func (c Claims) check() error {
	err := cmp.Or(core.CheckMemberID("sub", c.Leader), core.ParseScopeID(c.Scope), core.CheckMemberID("scopeKind", c.ScopeKind),
		checkNumber("term", c.Term), checkNumber("fence", c.Fence), checkNumber("session", c.Session),
		checkNumber("iat", c.IssuedAt), checkNumber("exp", c.Expires), checkNumber("nbf", cmp.Or(c.NotBefore, c.IssuedAt)))
	if life := c.Expires - c.IssuedAt; err == nil && (life <= 0 || life > int64(MaxLife/time.Second)) {
		return core.Invalid("exp", "%d s after iat; want more than 0 and at most %v", life, MaxLife)
	}
	return err
}

func checkNumber[N int64 | uint64](name string, n N) error {
	if n < 1 || n >= maxNumber {
		return core.Invalid(name, "%d; want at least 1 and less than 2^53", n)
	}
	return nil
}
