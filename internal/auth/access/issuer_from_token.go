package access

import (
	"fmt"

	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/auth/trust"
)

// ownIssuer returns the iss claim of the node's own token, for [Issuer.IssuerFromToken]. It does not verify the token, because the
// file is as trusted as the configuration that names it. It never returns "" without an error, which would match every issuer.
func (s *source) ownIssuer() (string, error) {
	var claims jwt.Claims
	token, err := jwt.ParseSigned(s.fetchToken.Get(), jwks.All)
	if err == nil && token.UnsafeClaimsWithoutVerification(&claims) == nil && claims.Issuer != "" {
		return claims.Issuer, nil
	}
	return "", fmt.Errorf("issuerFromToken: %s is not a JSON Web Token with an iss claim; mount a service account token there, or set issuer instead", s.JWKSTokenFile)
}

// ownIssuerProblems reports a renewed token that no longer names the trusted issuer.
func (s *source) ownIssuerProblems() []trust.Problem {
	iss, err := s.ownIssuer()
	if err == nil && iss != s.Issuer.Issuer {
		return trust.Report(trust.ReloadNeeded, s.setting(),
			fmt.Errorf("the token in %s now has the issuer %q, but %s still trusts %q", s.JWKSTokenFile, clipName(iss), s.setting(), clipName(s.Issuer.Issuer)))
	}
	return trust.Report(trust.FileRefused, s.setting(), err)
}
