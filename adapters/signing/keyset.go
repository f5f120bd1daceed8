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
)

const (
	// MaxKeys bounds the keys of one set, private or published.
	MaxKeys = 16
	// MaxKeySetBytes bounds an encoded key set.
	MaxKeySetBytes = 64 << 10
	maxKeyID       = 256 // bytes
)

// KeySet is the private side: the first key signs, all are published. A key is
// added long before it signs, so that resources have learned it, and stays long
// after, so that what it signed can still be checked. Not safe for concurrent use.
type KeySet struct {
	keys []Key
}

// Key is one key of a set.
type Key struct {
	ID      string    // RFC 7638 thumbprint, base64url
	Created time.Time // zero: not known
	Retired time.Time // when it ceased to sign; zero: it has not, or never signed
	private ed25519.PrivateKey
}

// NewKeySet returns a set of two new keys: one that signs, and the next one, which
// resources learn meanwhile.
func NewKeySet(now time.Time) *KeySet {
	return &KeySet{keys: []Key{newKey(now), newKey(now)}}
}

func newKey(now time.Time) Key {
	public, private, _ := ed25519.GenerateKey(nil) // the system's randomness never fails
	return Key{ID: thumbprint(public), Created: now, private: private}
}

// Keys lists the keys, the signing one first.
func (s *KeySet) Keys() []Key { return slices.Clone(s.keys) }

// Add publishes a new key, which does not sign before it is promoted, and returns
// its id.
func (s *KeySet) Add(now time.Time) (string, error) {
	if len(s.keys) >= MaxKeys {
		return "", fmt.Errorf("the set holds %d keys already; drop retired ones first", len(s.keys))
	}
	key := newKey(now)
	s.keys = append(s.keys, key)
	return key.ID, nil
}

// Next is the oldest key that has not signed yet, "" when there is none.
func (s *KeySet) Next() string {
	for _, k := range s.keys[1:] {
		if k.Retired.IsZero() {
			return k.ID
		}
	}
	return ""
}

// Promote makes the key sign from now on. It refuses one that has been published
// for less than the given time: resources that refresh their copy of the keys more
// seldom would refuse what it signs.
func (s *KeySet) Promote(id string, now time.Time, published time.Duration) error {
	i := s.find(id)
	switch {
	case i < 0:
		return fmt.Errorf("no key %s in the set", id)
	case i == 0:
		return fmt.Errorf("key %s signs already", id)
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

// Drop removes one key that does not sign: what it signed is refused from then on.
func (s *KeySet) Drop(id string) error {
	switch i := s.find(id); {
	case i < 0:
		return fmt.Errorf("no key %s in the set", id)
	case i == 0:
		return fmt.Errorf("key %s signs; promote another one first", id)
	default:
		s.keys = slices.Delete(s.keys, i, i+1)
		return nil
	}
}

// DropRetired removes the keys that ceased to sign at or before the given time and
// returns their ids.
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

// Public is what may be published: no private part.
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

// ParseKeySet reads a private JWK Set. Errors name the key by its place and member,
// never by its content.
func ParseKeySet(data []byte) (*KeySet, error) {
	entries, err := ours.entries(data)
	if err != nil {
		return nil, err
	}
	if len(entries) == 0 {
		return nil, errors.New("keys: none; want at least one, the one that signs")
	}
	s := &KeySet{}
	for i, entry := range entries {
		key, err := parseKey(entry)
		if err != nil {
			return nil, fmt.Errorf("keys[%d].%w", i, err)
		}
		if s.find(key.ID) >= 0 {
			return nil, fmt.Errorf("keys[%d].x: the same key a second time", i)
		}
		s.keys = append(s.keys, key)
	}
	if !s.keys[0].Retired.IsZero() {
		return nil, errors.New("keys[0].retired: the first key signs, so it is not retired")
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
		return Key{}, fmt.Errorf("*: not a JWK: %s", Brief(unread.Error()))
	case e.Type != "OKP" || e.Curve != "Ed25519":
		return Key{}, fmt.Errorf("kty: %q with crv %q; want OKP with Ed25519", Brief(e.Type), Brief(e.Curve))
	case wrong != nil || !ok:
		return Key{}, fmt.Errorf("d: want the private key of x, both 32 bytes in base64url: %s", Brief(cmp.Or(wrong, errors.New("it is missing")).Error()))
	}
	id := thumbprint(private.Public())
	switch {
	case k.Use != "" && k.Use != "sig":
		return Key{}, fmt.Errorf("use: %q; want sig", Brief(k.Use))
	case k.Algorithm != "" && k.Algorithm != string(jose.EdDSA):
		return Key{}, fmt.Errorf("alg: %q; want %s", Brief(k.Algorithm), jose.EdDSA)
	case k.KeyID != "" && k.KeyID != id:
		return Key{}, fmt.Errorf("kid: want the RFC 7638 thumbprint, %s", id)
	case min(e.Created, e.Retired) < 0 || max(e.Created, e.Retired) >= maxNumber:
		return Key{}, errors.New("iat: want seconds since 1970, and so for retired")
	}
	return Key{ID: id, private: private, Created: fromUnix(e.Created), Retired: fromUnix(e.Retired)}, nil
}

// JSON encodes the set with its private keys: for a file of mode 0600 and nothing
// else.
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
