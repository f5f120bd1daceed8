package signing

import (
	"cmp"
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/network/watched"
	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/printable"
)

// Source says where public keys are published: in a file or at an HTTPS URL. Every node serves its keys at
// /control/keys. Only Location is required.
//
//	Location   string           // a file, or an https URL
//	TLS        *tls.Config      // CAs and client certificate for a URL; nil: the system's CAs
//	CAFile     string           // a PEM file that replaces those CAs; it is read for each fetch
//	TokenFile  string           // a bearer token for the URL; it is read for each fetch
//	Timeout    time.Duration    // of one fetch
//	MaxAge     time.Duration    // after which a URL is fetched again
//	MinRefresh time.Duration    // the shortest time between two fetches
//	Logger     *slog.Logger     // nil: silent
//	Now        func() time.Time // nil: time.Now
type Source = watched.Source

// keyFormat accepts only Ed25519 keys whose id is their thumbprint.
var keyFormat = jwks.Format{MaxKeys: MaxKeys, MaxBytes: MaxKeySetBytes, Filter: nameByThumbprint}

// published names the keys in the log and in errors.
const published = "published keys"

// Keys are the public keys that verify tokens. While their source is unavailable or invalid, the last good keys stay
// active. Keys is safe for concurrent use.
type Keys struct {
	local  func() publicKeys
	remote *watched.URL[publicKeys] // if there are no local ones
}

// publicKeys is a parsed JWK Set.
type publicKeys struct{ *jwks.Set }

// ParseKeys reads a registry's JWK Set. The returned keys never change.
func ParseKeys(data []byte) (*Keys, error) {
	keys, err := parsePublicKeys(data)
	return &Keys{local: func() publicKeys { return keys }}, err
}

// OpenKeys loads a registry's JWK Set and keeps it up to date. A file must be valid now, and is reloaded when it changes. A URL is
// fetched for the first token, and again when the keys are old or a token names an unknown key. Call [Keys.Close] when
// you are done.
//
// By default, fetches are at least 10 seconds apart and take at most 5 seconds. They require HTTPS, follow no redirects,
// and read at most [MaxKeySetBytes].
func OpenKeys(s Source) (*Keys, error) {
	if strings.Contains(s.Location, "://") {
		s.TLS = cmp.Or(s.TLS.Clone(), &tls.Config{})
		s.TLS.MinVersion = tls.VersionTLS13
		remote, err := watched.Fetch(published, s, MaxKeySetBytes, parsePublicKeys)
		return &Keys{remote: remote}, err
	}
	file, err := watched.Open(published, s.Logger, func() (publicKeys, error) { return readFile(s.Location, readText, parsePublicKeys) }, s.Location)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", published, err)
	}
	return &Keys{local: file.Get}, nil
}

func readText(path string) ([]byte, error) { return inputfile.Read(path, inputfile.MaxSize) }

// Close cancels a running fetch. It can be called on nil.
func (k *Keys) Close() {
	if k != nil && k.remote != nil {
		k.remote.Close()
	}
}

// Payload returns the payload of a compact JWS that one of the keys has signed, or a *[TokenError]. It may wait for one
// fetch of the keys, until ctx ends.
func (k *Keys) Payload(ctx context.Context, signed *jose.JSONWebSignature) ([]byte, error) {
	header := signed.Signatures[0].Header
	keys, err := k.matching(ctx, header)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		if payload, err := signed.Verify(key.Key); err == nil {
			return payload, nil
		}
	}
	return nil, refuse(Signature, "", "forged or altered: key %s did not sign it", printable.Brief(header.KeyID))
}

// matching returns at least one key for a token with this header, or a *TokenError.
func (k *Keys) matching(ctx context.Context, header jose.Header) (found []jose.JSONWebKey, err error) {
	var keys publicKeys
	if k.local != nil {
		keys = k.local()
	} else if keys, err = k.remote.Get(ctx, func(p publicKeys) bool { return p.Find(header) != nil }); err != nil {
		return nil, refuse(NoKeys, "kid", "%v", err)
	}
	if found = keys.Find(header); found == nil {
		return nil, refuse(UnknownKey, "kid", "%q is not among the published keys", printable.Brief(header.KeyID))
	}
	return found, nil
}

func parsePublicKeys(data []byte) (publicKeys, error) {
	set, err := keyFormat.Parse(data)
	return publicKeys{set}, err
}

func nameByThumbprint(k *jose.JSONWebKey) (keep bool, _ error) {
	if _, ok := k.Key.(ed25519.PublicKey); !ok {
		return false, nil
	}
	id := thumbprint(k.Key)
	if k.KeyID = cmp.Or(k.KeyID, id); k.KeyID != id {
		return false, fmt.Errorf("kid: want the RFC 7638 thumbprint, %s", id)
	}
	return true, nil
}
