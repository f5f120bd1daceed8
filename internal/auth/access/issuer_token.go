package access

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"sync"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/auth/jwks"
)

// unknownKeyError refuses a token that one of the sources may be able to verify after a fetch.
type unknownKeyError struct {
	signed  *jose.JSONWebSignature
	sources []trusted
}

func (e *unknownKeyError) Error() string { return e.refusal().Error() }

// refusal is the answer if the sources' keys are current.
func (e *unknownKeyError) refusal() error {
	header := e.signed.Signatures[0].Header
	keys := e.sources[0].setting()
	for _, t := range e.sources {
		if flaw := t.currentKeys().Ignored(header.KeyID); flaw != "" {
			keys = t.setting() + ", where a key with that id is ignored, because " + flaw
		}
	}
	return unauthenticated("a bearer token", "no known key has signed the bearer token (%s, kid %q); get a new token, or check the keys of %s",
		header.Algorithm, clip(header.KeyID), keys)
}

// await asks the sources' issuers side by side, until one has the key. It returns a temporary refusal if none has, and
// one did not answer. The cause is for the log and the status, not for unauthenticated callers.
func (e *unknownKeyError) await(ctx context.Context) error {
	ctx, found := context.WithCancel(ctx)
	defer found()
	verifies := func(keys *jwks.Set) bool {
		_, ok := keys.Verify(e.signed)
		if ok {
			found()
		}
		return ok
	}
	var all sync.WaitGroup
	failures := make([]error, len(e.sources))
	for i, t := range e.sources {
		if t.remote == nil {
			continue
		}
		all.Go(func() {
			if !t.remote.Await(ctx, func(keys *jwks.Set) bool { return keys != t.keys && verifies(keys) }) {
				failures[i] = core.Refuse(core.CodeUnavailable, "this node does not know the bearer token's key (kid %q), and cannot fetch the keys of %s now; "+
					"retry, or see the node's log", clip(e.signed.Signatures[0].Header.KeyID), t.setting())
			}
		})
	}
	all.Wait()
	return cmp.Or(failures...)
}

// token authenticates a bearer token with the keys that are known. The first issuer that verifies it and has a matching
// entry counts. Otherwise it has the rights that [Options.Bearer] alone would give it.
func (r *rules) token(token string) (Caller, error) {
	signed, err := parseToken(token)
	if err != nil {
		return Caller{}, invalidToken(err)
	}
	var unverified map[string]any // only selects the keys
	_ = json.Unmarshal(signed.UnsafePayloadWithoutVerification(), &unverified)
	iss, _ := unverified["iss"].(string)
	sub, _ := unverified["sub"].(string)
	var refusal, noKey error
	unknown := &unknownKeyError{signed: signed}
	for _, t := range r.sources {
		if t.isBearer() {
			return r.ownToken(t, len(token), unknown, cmp.Or(refusal, noKey))
		}
		if !t.issues(iss, sub) {
			continue
		}
		payload, ok := t.keys.Verify(signed)
		if !ok { // several Kubernetes clusters may use the same iss
			unknown.sources, noKey = append(unknown.sources, t), unknown
			continue
		}
		c, err := r.issuedToken(t, payload)
		if err == nil {
			return *c, nil
		}
		refusal = cmp.Or(refusal, err)
	}
	return Caller{}, cmp.Or(refusal, noKey, r.slashMismatch(iss, sub), unknownIssuer(iss, sub))
}

// issues reports whether a token with these claims can be the issuer's.
func (i Issuer) issues(iss, sub string) bool {
	return i.CA == "" && (i.Issuer == "" || i.Issuer == iss) &&
		(i.TrustDomain == "" || isSPIFFE(sub) && strings.HasPrefix(sub, spiffeScheme+i.TrustDomain+"/"))
}

// slashMismatch returns a refusal if only a final slash keeps a token from being a listed issuer's, and otherwise nil.
func (r *rules) slashMismatch(iss, sub string) error {
	for _, t := range r.sources {
		if iss != "" && !t.issues(iss, sub) && (t.issues(iss+"/", sub) || t.issues(strings.TrimSuffix(iss, "/"), sub)) {
			return unauthenticated("a bearer token", "the bearer token's issuer %q differs from that of %s only by a final slash; "+
				"set issuer to exactly the iss claim of your tokens", clipName(iss), t.setting())
		}
	}
	return nil
}

func unknownIssuer(iss, sub string) error {
	switch {
	case isSPIFFE(sub):
		return unauthenticated("a bearer token", "the issuer of the JWT-SVID %q is not trusted; add {name: NAME, trustDomain: %s, jwks: BUNDLE} to access.issuers",
			clip(sub), clip(strings.Split(sub, "/")[2]))
	case iss == "":
		return unauthenticated("a bearer token", "the bearer token of %q: iss: is missing or is not a string; use a token that names its issuer", clip(sub))
	}
	return unauthenticated("a bearer token", "the bearer token's issuer is not trusted; add {name: NAME, issuer: %q} to access.issuers", clipName(iss))
}

// ownToken authenticates a token whose claims state its rights. If it has none, an issuer's refusal says more.
func (r *rules) ownToken(t trusted, size int, unknown *unknownKeyError, refusal error) (Caller, error) {
	if err := checkOwnToken(unknown.signed.Signatures[0].Header, size); err != nil {
		return Caller{}, cmp.Or(refusal, invalidToken(err))
	}
	payload, ok := t.keys.Verify(unknown.signed)
	if !ok {
		unknown.sources = append(unknown.sources, t)
		return Caller{}, cmp.Or[error](refusal, unknown)
	}
	c, err := r.bearer(payload)
	switch {
	case err != nil:
		return Caller{}, cmp.Or(refusal, invalidToken(err))
	case refusal != nil && c.MayRead() != nil:
		return Caller{}, refusal
	}
	return c, r.checkReserved(&c)
}

// issuedToken ignores the claims roles, member and grants, because the issuer is trusted only for names.
func (r *rules) issuedToken(t trusted, payload []byte) (*Caller, error) {
	c, err := decodeClaims[jwt.Claims](payload)
	if err != nil {
		return nil, invalidToken(err)
	}
	if err := r.judge(&c, Bearer{Issuer: t.Issuer.Issuer, Audience: t.Audience}, maxName-len(subPrefix)); err != nil {
		return nil, unauthenticated("a bearer token", "the bearer token of %q: %v", clipName(c.Subject), err)
	}
	id := identity{from: t.Name, name: subPrefix + c.Subject}
	id.groups, err = groupsOf(payload, cmp.Or(t.GroupsClaim, "groups"))
	if err != nil && slices.ContainsFunc(r.Entries, func(e Entry) bool { return e.From == t.Name && strings.HasPrefix(e.Match, groupPrefix) }) {
		id.note = "no grant for a group applies, because " + err.Error() + "; "
	}
	return r.identify(id, c.Expiry.Time().Add(Leeway))
}

func invalidToken(err error) error { return unauthenticated("a bearer token", "%v", err) }
