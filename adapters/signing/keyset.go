package signing

import (
	"cmp"
	"crypto"
	"crypto/ed25519"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/internal/text/printable"
)

const (
	// MaxKeys is the most keys that a private or public set can hold.
	MaxKeys = 16
	// MaxKeySetBytes is the maximum size of an encoded key set.
	MaxKeySetBytes = 64 << 10
)

// KeySet holds private keys. The first key signs, and all keys are published. Add a key well before it signs, so that
// resources have fetched it, and keep it until its tokens have expired. KeySet is not safe for concurrent use.
type KeySet struct {
	keys []Key
}

// Key is one key of a set.
type Key struct {
	ID      string    // RFC 7638 thumbprint, base64url
	Created time.Time // zero if unknown
	Retired time.Time // when it stopped signing; zero if it still signs or never has
	private ed25519.PrivateKey
}

// NewKeySet returns a set of two new keys: the signing key and its successor.
func NewKeySet(now time.Time) *KeySet {
	return &KeySet{keys: []Key{newKey(now), newKey(now)}}
}

func newKey(now time.Time) Key {
	public, private, _ := ed25519.GenerateKey(nil) // the system's randomness never fails
	return Key{ID: thumbprint(public), Created: now, private: private}
}

// Keys returns the keys, starting with the signing key.
func (s *KeySet) Keys() []Key { return slices.Clone(s.keys) }

// Add adds a new key and returns its id. The key is published, but signs only after [KeySet.Promote].
func (s *KeySet) Add(now time.Time) (string, error) {
	if len(s.keys) >= MaxKeys {
		return "", fmt.Errorf("the set already holds %d keys; drop retired keys first", len(s.keys))
	}
	key := newKey(now)
	s.keys = append(s.keys, key)
	return key.ID, nil
}

// Next returns the id of the oldest key that has never signed, or "" if there is none.
func (s *KeySet) Next() string {
	for _, k := range s.keys[1:] {
		if k.Retired.IsZero() {
			return k.ID
		}
	}
	return ""
}

// Promote makes a key the signing key. It refuses a key that is younger than published, because resources that have not
// fetched the key yet would refuse its tokens.
func (s *KeySet) Promote(id string, now time.Time, published time.Duration) error {
	i := s.find(id)
	switch {
	case i < 0:
		return fmt.Errorf("no key %s in the set", id)
	case i == 0:
		return fmt.Errorf("key %s is already the signing key", id)
	case !s.keys[i].Retired.IsZero():
		return fmt.Errorf("key %s has signed before; promote one that has not", id)
	}
	if age := now.Sub(s.keys[i].Created); age < published {
		return fmt.Errorf("key %s has been published for %v, want %v, or resources may not know it yet; wait until %s",
			id, age.Round(time.Second), published, s.keys[i].Created.Add(published).UTC().Format(time.RFC3339))
	}
	next := s.keys[i]
	s.keys[0].Retired = now
	s.keys = slices.Insert(slices.Delete(s.keys, i, i+1), 0, next)
	return nil
}

// Drop removes a key other than the signing key. Resources then refuse the tokens that it signed.
func (s *KeySet) Drop(id string) error {
	switch i := s.find(id); {
	case i < 0:
		return fmt.Errorf("no key %s in the set", id)
	case i == 0:
		return fmt.Errorf("key %s is the signing key; promote another one first", id)
	default:
		s.keys = slices.Delete(s.keys, i, i+1)
		return nil
	}
}

// DropRetired removes the keys that stopped signing at or before the given time, and returns their ids.
func (s *KeySet) DropRetired(before time.Time) []string {
	var dropped []string
	for _, k := range s.Keys() {
		if !k.Retired.IsZero() && !k.Retired.After(before) && s.Drop(k.ID) == nil {
			dropped = append(dropped, k.ID)
		}
	}
	return dropped
}

func (s *KeySet) find(id string) int {
	return slices.IndexFunc(s.keys, func(k Key) bool { return k.ID == id })
}

// Public returns the public keys.
func (s *KeySet) Public() jose.JSONWebKeySet {
	var out jose.JSONWebKeySet
	for _, k := range s.keys {
		out.Keys = append(out.Keys, jose.JSONWebKey{Key: k.private.Public(), KeyID: k.ID, Algorithm: string(jose.EdDSA), Use: "sig"})
	}
	return out
}

// thumbprint names a key by its RFC 7638 hash.
func thumbprint(public crypto.PublicKey) string {
	sum, _ := (&jose.JSONWebKey{Key: public}).Thumbprint(crypto.SHA256) // every Ed25519 key has one
	return base64.RawURLEncoding.EncodeToString(sum)
}

// ParseKeySet reads a private JWK Set. Its errors name a key by position and never include private key material.
func ParseKeySet(data []byte) (*KeySet, error) {
	entries, err := keyFormat.Entries(data)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errors.New("keys: none; want at least the signing key")
	}
	s := &KeySet{}
	for i, entry := range entries {
		key, err := parseKey(entry)
		if err != nil {
			return nil, fmt.Errorf("keys[%d].%w", i, err)
		}
		if s.find(key.ID) >= 0 {
			return nil, fmt.Errorf("keys[%d].x: duplicate key", i)
		}
		s.keys = append(s.keys, key)
	}
	if !s.keys[0].Retired.IsZero() {
		return nil, errors.New("keys[0].retired: the first key is the signing key and cannot be retired")
	}
	return s, nil
}

// parseKey reads a JWK with the times that rotation needs. iat is the one of OpenID Federation;
// retired is ours.
func parseKey(entry []byte) (Key, error) {
	var k jose.JSONWebKey
	var e struct {
		Type    string `json:"kty"`
		Curve   string `json:"crv"`
		Created int64  `json:"iat"`
		Retired int64  `json:"retired"`
	}
	unread, wrong := json.Unmarshal(entry, &e), k.UnmarshalJSON(entry)
	private, ok := k.Key.(ed25519.PrivateKey)
	switch {
	case unread != nil:
		return Key{}, fmt.Errorf("*: not a JWK: %s", printable.Brief(unread.Error()))
	case e.Type != "OKP" || e.Curve != "Ed25519":
		return Key{}, fmt.Errorf("kty: %q with crv %q; want OKP with Ed25519", printable.Brief(e.Type), printable.Brief(e.Curve))
	case wrong != nil || !ok:
		return Key{}, fmt.Errorf("d: want the private key of x, both 32 bytes in base64url: %s", printable.Brief(cmp.Or(wrong, errors.New("it is missing")).Error()))
	}
	id := thumbprint(private.Public())
	switch {
	case k.Use != "" && k.Use != "sig":
		return Key{}, fmt.Errorf("use: %q; want sig", printable.Brief(k.Use))
	case k.Algorithm != "" && k.Algorithm != string(jose.EdDSA):
		return Key{}, fmt.Errorf("alg: %q; want %s", printable.Brief(k.Algorithm), jose.EdDSA)
	case k.KeyID != "" && k.KeyID != id:
		return Key{}, fmt.Errorf("kid: want the RFC 7638 thumbprint, %s", id)
	case min(e.Created, e.Retired) < 0 || max(e.Created, e.Retired) >= maxNumber:
		return Key{}, errors.New("iat: want Unix seconds in iat and retired")
	}
	return Key{ID: id, private: private, Created: fromUnix(e.Created), Retired: fromUnix(e.Retired)}, nil
}

// JSON encodes the set, including its private keys. Store the result only in a file of mode 0600.
func (s *KeySet) JSON() ([]byte, error) {
	var entries []map[string]any
	encode := base64.RawURLEncoding.EncodeToString
	for _, k := range s.keys {
		entries = append(entries, map[string]any{
			"kty": "OKP", "crv": "Ed25519", "kid": k.ID, "use": "sig", "alg": jose.EdDSA,
			"x": encode(k.private.Public().(ed25519.PublicKey)), "d": encode(k.private.Seed()),
			"iat": max(0, k.Created.Unix()), "retired": max(0, k.Retired.Unix()), // 0: none
		})
	}
	data, err := json.MarshalIndent(map[string]any{"keys": entries}, "", "  ")
	return append(data, '\n'), err
}

func fromUnix(s int64) time.Time {
	if s == 0 {
		return time.Time{}
	}
	return time.Unix(s, 0)
}
