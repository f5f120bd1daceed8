// Package jwks reads sets of public keys (RFC 7517), and selects the keys that may have signed a token.
package jwks

import (
	"cmp"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rsa"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/internal/text/inputfile"
	"github.com/omnirelay/leadership/internal/text/printable"
	"github.com/omnirelay/leadership/internal/text/strict"
)

const (
	maxKeyID = 256 // bytes
	// maxUnnamed limits the keys that are tried for a token without a key id.
	maxUnnamed = 8
)

var (
	// Basic has one algorithm for each type of key.
	Basic = []jose.SignatureAlgorithm{jose.EdDSA, jose.ES256, jose.RS256}
	// All has every algorithm that verifies with a public key.
	All   = append([]jose.SignatureAlgorithm{jose.EdDSA, Ed25519, jose.ES256, jose.ES384, jose.ES512}, ofRSA...)
	ofRSA = []jose.SignatureAlgorithm{jose.RS256, jose.RS384, jose.RS512, jose.PS256, jose.PS384, jose.PS512}
)

// Format says which sets and keys are accepted.
type Format struct {
	MaxKeys, MaxBytes int
	// Extended accepts [All] instead of [Basic], the keys of JWT-SVIDs, and tokens without a key id among several keys.
	// It also ignores the certificates of keys.
	Extended bool
	// Filter may change a usable key, leave it out, or refuse the set. It may be nil.
	Filter func(*jose.JSONWebKey) (keep bool, _ error)
}

// Set is an immutable set of keys. A nil Set has none.
type Set struct {
	format  Format
	keys    []jose.JSONWebKey
	ignored map[string]string // by key id, why a key is unusable
}

// Entries returns the keys of a set without parsing them.
func (f Format) Entries(data []byte) ([]json.RawMessage, error) {
	if len(data) > f.MaxBytes {
		return nil, fmt.Errorf("larger than the %d bytes that a key set has at most", f.MaxBytes)
	}
	var set struct {
		Keys []json.RawMessage `json:"keys"`
	}
	text, err := inputfile.Decode(data)
	if err == nil {
		err = json.Unmarshal(text, &set)
	}
	if err != nil {
		return nil, fmt.Errorf("not a JWK Set: %s", cmp.Or(strict.StrayCharacter(text), printable.Brief(err.Error())))
	}
	if len(set.Keys) > f.MaxKeys {
		return nil, fmt.Errorf("keys: %d; at most %d are allowed", len(set.Keys), f.MaxKeys)
	}
	return set.Keys, nil
}

// Parse leaves out unusable keys, as the RFC requires. It refuses a set that has a secret key, or no usable one.
func (f Format) Parse(data []byte) (*Set, error) {
	entries, err := f.Entries(data)
	if err != nil {
		return nil, err
	}
	s := &Set{format: f, ignored: map[string]string{}}
	example := ""
	for i, entry := range entries {
		members, err := publicMembers(entry)
		if err != nil {
			return nil, fmt.Errorf("keys[%d]: %w", i, err)
		}
		k, flaw := f.parseKey(members)
		keep := flaw == ""
		if !keep {
			s.ignored[k.KeyID], example = flaw, fmt.Sprintf("; keys[%d] is ignored, because %s", i, flaw)
		} else if f.Filter != nil {
			if keep, err = f.Filter(&k); err != nil {
				return nil, fmt.Errorf("keys[%d]: %w", i, err)
			}
		}
		if keep {
			s.keys = append(s.keys, k)
		}
	}
	switch {
	case s.keys != nil:
		return s, nil
	case f.Extended:
		return nil, errors.New("has no key to verify with: Ed25519, P-256, P-384, P-521 or RSA of 2048 to 8192 bits, with the use sig or jwt-svid" + example)
	}
	return nil, errors.New("has no key to verify with: Ed25519, or for bearer tokens also P-256 or RSA" + example)
}

func publicMembers(entry []byte) (members map[string]*json.RawMessage, _ error) {
	if err := json.Unmarshal(entry, &members); err != nil {
		return nil, fmt.Errorf("not a JSON object: %s", printable.Brief(err.Error()))
	}
	for _, name := range []string{"d", "p", "q", "dp", "dq", "qi", "oth", "k", "priv"} {
		if _, secret := members[name]; secret {
			return nil, errors.New("holds a private or secret part; publish public keys only, as omnirelay keys public prints them")
		}
	}
	return members, nil
}

// parseKey returns a key, or at least its id and why it is unusable.
func (f Format) parseKey(members map[string]*json.RawMessage) (k jose.JSONWebKey, flaw string) {
	if f.Extended { // a key is trusted because the set has it, and providers publish certificates that Go refuses
		for _, name := range []string{"x5c", "x5t", "x5t#S256", "x5u"} {
			delete(members, name)
		}
	}
	entry, _ := json.Marshal(members) // they were parsed
	switch err := k.UnmarshalJSON(entry); {
	case err != nil:
		if id := members["kid"]; id != nil {
			_ = json.Unmarshal(*id, &k.KeyID)
		}
		return k, "it cannot be parsed: " + printable.Brief(err.Error())
	case cmp.Or(k.Use, "sig") != "sig" && (!f.Extended || k.Use != "jwt-svid"):
		return k, fmt.Sprintf("its use is %q", printable.Brief(k.Use))
	case len(k.KeyID) > maxKeyID:
		return k, fmt.Sprintf("its kid is longer than %d bytes", maxKeyID)
	case !k.Valid() || !slices.ContainsFunc(All, func(a jose.SignatureAlgorithm) bool { return f.allows(k, a) }):
		return k, "its type, size or algorithm is not supported"
	}
	return k, ""
}

// Ignored returns why a published key is unusable, or "".
func (s *Set) Ignored(keyID string) string {
	if s == nil || keyID == "" {
		return ""
	}
	return s.ignored[keyID]
}

// allows reports whether a key may be used with an algorithm. A key that names an algorithm is used with no other.
func (f Format) allows(k jose.JSONWebKey, a jose.SignatureAlgorithm) bool {
	named := cmp.Or(jose.SignatureAlgorithm(k.Algorithm), a)
	if f.Extended {
		named, a = olderName(named), olderName(a)
	}
	if named != a || !f.Extended && !slices.Contains(Basic, a) {
		return false
	}
	switch key := k.Key.(type) {
	case ed25519.PublicKey:
		return a == jose.EdDSA
	case *ecdsa.PublicKey:
		return a == jose.ES256 && key.Curve == elliptic.P256() || a == jose.ES384 && key.Curve == elliptic.P384() || a == jose.ES512 && key.Curve == elliptic.P521()
	case *rsa.PublicKey:
		return key.N.BitLen() >= 2048 && key.N.BitLen() <= 8192 && slices.Contains(ofRSA, a)
	}
	return false
}

// Find returns the keys that may have signed a token with this header.
func (s *Set) Find(h jose.Header) (found []jose.JSONWebKey) {
	if s == nil || h.KeyID == "" && len(s.keys) > 1 && !s.format.Extended {
		return nil
	}
	for _, k := range s.keys {
		if (h.KeyID == "" && len(found) < maxUnnamed || h.KeyID != "" && k.KeyID == h.KeyID) && s.format.allows(k, jose.SignatureAlgorithm(h.Algorithm)) {
			found = append(found, k)
		}
	}
	return found
}

// Verify returns the payload of a compact JWS, and whether one of the keys has signed it.
func (s *Set) Verify(signed *jose.JSONWebSignature) (payload []byte, ok bool) {
	for _, key := range s.Find(signed.Signatures[0].Header) {
		if payload, err := signed.Verify(verifierOf(key)); err == nil {
			return payload, true
		}
	}
	return nil, false
}

// Equal reports whether two sets have the same keys, in any order.
func (s *Set) Equal(other *Set) bool {
	return s == other || s != nil && other != nil && s.within(other) && other.within(s)
}

// Identical is like [Set.Equal], and also compares the ignored keys.
func (s *Set) Identical(other *Set) bool {
	return s == other || s.Equal(other) && maps.Equal(s.ignored, other.ignored)
}

func (s *Set) within(other *Set) bool {
	for _, k := range s.keys {
		if !slices.ContainsFunc(other.keys, func(o jose.JSONWebKey) bool {
			return k.KeyID == o.KeyID && k.Algorithm == o.Algorithm && reflect.DeepEqual(k.Key, o.Key)
		}) {
			return false
		}
	}
	return true
}
