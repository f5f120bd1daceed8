package access

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
)

// MaxIssuers is the maximum length of [Options.Issuers].
const MaxIssuers = 16

const maxIssuerName = 32

var issuerName = regexp.MustCompile(`^[a-z][a-z0-9-]*$`)

// Issuer is another system's CA or token issuer. Its credentials prove only a name, and get only what an [Entry] with
// that issuer in From gives them.
type Issuer struct {
	Name string `yaml:"name"`
	// CA is a PEM file with the CAs of client certificates. It excludes all later fields.
	CA string `yaml:"ca" file:"yes"`

	Issuer   string `yaml:"issuer"`   // the iss claim
	Audience string `yaml:"audience"` // must be in the aud claim; empty: the cluster
	// JWKS is a file or an https URL with the keys. A URL is verified with JWKSCA, and is sent the token in JWKSTokenFile.
	// If JWKS is empty, OpenID Connect discovery at Issuer finds the URL.
	JWKS          string `yaml:"jwks" file:"yes"`
	JWKSCA        string `yaml:"jwksCa" file:"yes"`
	JWKSTokenFile string `yaml:"jwksTokenFile" file:"yes"`
	GroupsClaim   string `yaml:"groupsClaim"` // a name or a path with dots; empty: groups
	// TrustDomain accepts only JWT-SVIDs of this SPIFFE trust domain. They need no iss claim unless Issuer is set.
	TrustDomain string `yaml:"trustDomain"`
	// IssuerFromToken takes the place of Issuer. The iss claim must then equal that of the token in JWKSTokenFile, as of the
	// last call of [New] or [Authenticator.Set].
	IssuerFromToken bool `yaml:"issuerFromToken"`
}

// Check validates an issuer that follows the earlier ones in a list. It reads no file.
func (i Issuer) Check(earlier []Issuer) error {
	switch {
	case !issuerName.MatchString(i.Name) || len(i.Name) > maxIssuerName:
		return fmt.Errorf("name: %q is invalid; use 1 to %d lower-case letters, digits and dashes, beginning with a letter", clip(i.Name), maxIssuerName)
	case slices.ContainsFunc(earlier, func(other Issuer) bool { return other.Name == i.Name }):
		return fmt.Errorf("name: %s is used twice; rename one of the issuers", i.Name)
	case i.CA != "" && i != Issuer{Name: i.Name, CA: i.CA}:
		return errors.New("ca: trusts client certificates, and cannot be combined with settings for tokens; use jwksCa for the CA of a URL")
	case i.CA != "":
		return nil
	case i.IssuerFromToken && (i.Issuer != "" || i.TrustDomain != ""):
		return errors.New("issuerFromToken: cannot be combined with issuer or trustDomain; remove one of them")
	case i.IssuerFromToken && (i.JWKS == "" || i.JWKSTokenFile == ""):
		return errors.New("issuerFromToken: needs the node's own token and the URL of the keys; set jwksTokenFile and jwks")
	case !i.IssuerFromToken && i.Issuer == "" && (i.TrustDomain == "" || i.JWKS == ""):
		return errors.New("is incomplete; set ca for certificates, issuer for tokens, or trustDomain and jwks for JWT-SVIDs")
	case i.TrustDomain != "" && (strings.Contains(i.TrustDomain, "/") || !isSPIFFE(spiffeScheme+i.TrustDomain+"/x")):
		return fmt.Errorf("trustDomain: %q is invalid; write the bare name in lower case, such as example.org", clip(i.TrustDomain))
	case i.JWKS == "" && !issuerkeys.CanDiscover(i.Issuer):
		return errors.New("issuer: is not a plain https URL, so its keys cannot be discovered; correct it, or set jwks")
	case i.JWKS == "" && strings.HasSuffix(strings.TrimSuffix(i.Issuer, "/"), issuerkeys.DiscoveryPath):
		return fmt.Errorf("issuer: is the URL of a discovery document; remove %s, so that it equals the iss claim of your tokens", issuerkeys.DiscoveryPath)
	case !i.isRemote() && (i.JWKSCA != "" || i.JWKSTokenFile != ""):
		return errors.New("jwksCa and jwksTokenFile have no effect when jwks is a file; remove them, or set jwks to an https URL")
	}
	return Bearer{JWKS: i.JWKS}.Check()
}

func (i Issuer) isRemote() bool {
	return i.CA == "" && (i.JWKS == "" || strings.Contains(i.JWKS, "://"))
}
