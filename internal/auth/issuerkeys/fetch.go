package issuerkeys

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"strings"
	"time"

	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/network/download"
	"github.com/omnirelay/leadership/internal/text/printable"
)

const (
	maxDiscovery = 256 << 10 // bytes of a discovery document
	maxURL       = 2 << 10   // bytes of its jwks_uri
)

// DiscoveryPath follows the issuer in the URL of its discovery document.
const DiscoveryPath = "/.well-known/openid-configuration"

// errRefused marks an answer that is not a usable key set. The issuer may have meant to withdraw its last key.
var errRefused = errors.New("the key set is refused")

func (r *Remote) fetch(roots *x509.CertPool, token string) (data []byte, keys *jwks.Set, err error) {
	ctx, cancel := context.WithTimeout(r.ctx, fetchTimeout)
	defer cancel()
	c := download.Client{TLS: &tls.Config{RootCAs: roots, MinVersion: tls.VersionTLS12}, Token: token, Dial: r.machine.Dial}
	location, format := r.origin.URL, r.origin.Format()
	if location == "" {
		if location, err = r.discover(ctx, c); err != nil {
			return nil, nil, err
		}
		// Kubernetes announces its keys under another address, which the same CA certifies. Other hosts get no token.
		if roots == nil && hostOf(location) != hostOf(r.origin.Issuer) {
			c.Token = ""
		}
	}
	if data, err = c.Get(ctx, location, format.MaxBytes); err == nil {
		if keys, err = format.Parse(data); err != nil {
			err = fmt.Errorf("%w: %w", errRefused, err)
		}
	} else if errors.As(err, new(download.NotTextError)) {
		err = fmt.Errorf("%w: %w", errRefused, err)
	}
	if err != nil {
		r.discovered = ""
		public, _, _ := strings.Cut(location, "?") // a query may hold a secret
		return nil, nil, fmt.Errorf("%s: %w", public, err)
	}
	return data, keys, nil
}

// discover returns the URL of the keys, as OpenID Connect Discovery 1.0 defines it.
func (r *Remote) discover(ctx context.Context, c download.Client) (string, error) {
	if r.discovered != "" && time.Since(r.discoveredAt) < RefreshEvery/2 {
		return r.discovered, nil
	}
	location := strings.TrimSuffix(r.origin.Issuer, "/") + DiscoveryPath
	data, err := c.Get(ctx, location, maxDiscovery)
	if err == nil {
		r.discovered, err = parseDiscovery(data, r.origin.Issuer)
	}
	if err != nil {
		return "", fmt.Errorf("%s: %w", location, err)
	}
	r.discoveredAt = time.Now()
	return r.discovered, nil
}

func parseDiscovery(data []byte, issuer string) (string, error) {
	var document struct {
		Issuer string `json:"issuer"`
		Keys   string `json:"jwks_uri"`
	}
	switch {
	case len(data) > maxDiscovery || json.Unmarshal(data, &document) != nil:
		return "", fmt.Errorf("not a discovery document of at most %d bytes; correct issuer, or set jwks", maxDiscovery)
	case document.Issuer != issuer:
		return "", fmt.Errorf("the document is for the issuer %.200q; set issuer to exactly the iss claim of your tokens", document.Issuer)
	case len(document.Keys) > maxURL || hostOf(document.Keys) == "":
		return "", fmt.Errorf("jwks_uri %q is not a plain https URL; set jwks", printable.Brief(document.Keys))
	}
	return document.Keys, nil
}

// CanDiscover reports whether an iss claim is a URL at which keys can be discovered.
func CanDiscover(issuer string) bool {
	return hostOf(issuer) != "" && !strings.ContainsAny(issuer, "?#")
}

// hostOf returns the host and port of an https URL without a user, and "" for any other text.
func hostOf(location string) string {
	if u, err := url.Parse(location); err == nil && u.Scheme == "https" && u.Hostname() != "" && u.User == nil {
		return u.Host
	}
	return ""
}
