package signing

import (
	"cmp"
	"context"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"crypto/tls"
	"errors"
	"fmt"
	"strings"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/adapters/watched"
	"github.com/omnirelay/leadership/internal/base/inputfile"
)

// Source says where public keys are published: in a file or at an HTTPS URL. Every node serves its keys at
// /control/keys.
type Source = watched.Source

// Publisher describes an issuer of keys, and the limits that apply to its key sets.
type Publisher struct {
	What              string // names the keys in the log
	MaxKeys, MaxBytes int    // of one set
	MinTLS            uint16
	byThumbprint      bool // only Ed25519 keys count, and their id is their thumbprint
}

var ours = Publisher{byThumbprint: true, What: "published keys", MaxKeys: MaxKeys, MaxBytes: MaxKeySetBytes, MinTLS: tls.VersionTLS13}

// Keys are the public keys that verify tokens. While their source is unavailable or invalid, the last good keys stay
// active. Keys is safe for concurrent use.
type Keys struct {
	local  func() publicKeys
	remote *watched.URL[publicKeys] // if there are no local ones
}

// publicKeys have the one algorithm that each is used with.
type publicKeys []jose.JSONWebKey

// ParseKeys reads a registry's JWK Set. The returned keys never change.
func ParseKeys(jwks []byte) (*Keys, error) {
	keys, err := ours.parse(jwks)
	return &Keys{local: func() publicKeys { return keys }}, err
}

// OpenKeys loads a registry's JWK Set and keeps it up to date, as [Publisher.Open] describes.
//
// By default, fetches are at least 10 seconds apart and take at most 5 seconds. They require HTTPS, follow no redirects,
// and read at most [MaxKeySetBytes].
func OpenKeys(s Source) (*Keys, error) { return ours.Open(s) }

// Open loads a JWK Set and keeps it up to date. A file must be valid now, and is reloaded when it changes. A URL is
// fetched for the first token, and again when the keys are old or a token names an unknown key. Call [Keys.Close] when
// you are done.
func (p Publisher) Open(s Source) (*Keys, error) {
	if strings.Contains(s.Location, "://") {
		s.TLS = cmp.Or(s.TLS.Clone(), &tls.Config{})
		s.TLS.MinVersion = p.MinTLS
		remote, err := watched.Fetch(p.What, s, p.MaxBytes, p.parse)
		return &Keys{remote: remote}, err
	}
	file, err := watched.Open(p.What, s.Logger, func() (publicKeys, error) { return readFile(s.Location, readText, p.parse) }, s.Location)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", p.What, err)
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
	return nil, refuse(Signature, "", "forged or altered: key %s did not sign it", Brief(header.KeyID))
}

// matching returns at least one key for a token with this header, or a *TokenError.
func (k *Keys) matching(ctx context.Context, header jose.Header) (keys publicKeys, err error) {
	if k.local != nil {
		keys = k.local()
	} else if keys, err = k.remote.Get(ctx, func(p publicKeys) bool { return p.find(header) != nil }); err != nil {
		return nil, refuse(NoKeys, "kid", "%v", err)
	}
	if keys = keys.find(header); keys == nil {
		return nil, refuse(UnknownKey, "kid", "%q is not among the published keys", Brief(header.KeyID))
	}
	return keys, nil
}

// find returns the keys that a token with this header may be signed by: those of that
// id, or without an id the only one there is. The algorithm must be the key's own.
func (p publicKeys) find(h jose.Header) (found publicKeys) {
	for _, k := range p {
		if k.Algorithm == h.Algorithm && (h.KeyID == "" && len(p) == 1 || h.KeyID != "" && k.KeyID == h.KeyID) {
			found = append(found, k)
		}
	}
	return found
}

// entries returns the keys of a JWK Set (RFC 7517), unread.
func (p Publisher) entries(data []byte) ([]json.RawMessage, error) {
	if len(data) > p.MaxBytes {
		return nil, fmt.Errorf("larger than the %d bytes that a key set has at most", p.MaxBytes)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	text, err := inputfile.Decode(data)
	if err == nil {
		err = json.Unmarshal(text, &set)
	}
	if err != nil {
		return nil, fmt.Errorf("not a JWK Set: %s", Brief(err.Error()))
	}
	if len(set.Keys) > p.MaxKeys {
		return nil, fmt.Errorf("keys: %d; at most %d are allowed", len(set.Keys), p.MaxKeys)
	}
	return set.Keys, nil
}

// parse leaves out keys of kinds that we do not verify with, as the RFC wants. A secret one
// refuses the whole set: it is a secret no longer.
func (p Publisher) parse(data []byte) (keys publicKeys, err error) {
	entries, err := p.entries(data)
	for i, entry := range entries {
		var members map[string]json.RawMessage
		if err := json.Unmarshal(entry, &members); err != nil {
			return nil, fmt.Errorf("keys[%d]: not a JSON object: %s", i, Brief(err.Error()))
		}
		for _, name := range []string{"d", "p", "q", "dp", "dq", "qi", "oth", "k", "priv"} {
			if _, secret := members[name]; secret {
				return nil, fmt.Errorf("keys[%d]: holds a private or secret part; publish public keys only, as omnirelay keys public prints them", i)
			}
		}
		var k jose.JSONWebKey
		if k.UnmarshalJSON(entry) != nil || !k.Valid() || cmp.Or(k.Use, "sig") != "sig" || len(k.KeyID) > maxKeyID {
			continue
		}
		if own := string(algorithmOf(k.Key)); own != "" && cmp.Or(k.Algorithm, own) == own {
			k.Algorithm = own
			if p.byThumbprint {
				if own != string(jose.EdDSA) {
					continue
				}
				id := thumbprint(k.Key)
				if k.KeyID = cmp.Or(k.KeyID, id); k.KeyID != id {
					return nil, fmt.Errorf("keys[%d]: kid: want the RFC 7638 thumbprint, %s", i, id)
				}
			}
			keys = append(keys, k)
		}
	}
	if err == nil && keys == nil {
		err = errors.New("has no key to verify with: Ed25519, or for bearer tokens also P-256 or RSA")
	}
	return keys, err
}

// algorithmOf is the one algorithm that a key is trusted for; empty: none.
func algorithmOf(key any) jose.SignatureAlgorithm {
	switch key := key.(type) {
	case ed25519.PublicKey:
		return jose.EdDSA
	case *ecdsa.PublicKey:
		if key.Curve == elliptic.P256() {
			return jose.ES256
		}
	case *rsa.PublicKey:
		if bits := key.N.BitLen(); bits >= 2048 && bits <= 8192 {
			return jose.RS256
		}
	}
	return ""
}
