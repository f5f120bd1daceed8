package signing

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/internal/network/watched"
)

// These are the default and the limits of a token's lifetime. A leader requests a new token after half of it.
const (
	DefaultLife = time.Hour
	MinLife     = time.Minute
	MaxLife     = 24 * time.Hour
)

// SignerOptions configure a [Signer].
type SignerOptions struct {
	File    string           // private JWK Set, mode 0600; re-read when it changes
	Cluster string           // the issuer
	Life    time.Duration    // token lifetime in whole seconds, MinLife to MaxLife; 0: DefaultLife
	Logger  *slog.Logger     // nil: silent
	Now     func() time.Time // wall clock; nil: time.Now
}

// Signer signs tokens with the first key of a key file. It is safe for concurrent use.
type Signer struct {
	o    SignerOptions
	file *watched.Files[*KeySet]
}

// OpenSigner reads the key file, which must be valid now. If the file later becomes invalid, the signer logs a warning
// and keeps the last good keys.
func OpenSigner(o SignerOptions) (*Signer, error) {
	o.Life = cmp.Or(o.Life, DefaultLife)
	if o.Life < MinLife || o.Life > MaxLife || o.Life%time.Second != 0 {
		return nil, fmt.Errorf("invalid token lifetime %v; want %v to %v in whole seconds", o.Life, MinLife, MaxLife)
	}
	if o.Cluster == "" {
		return nil, errors.New("no cluster id: it is the issuer of every token")
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	file, err := watched.Open("signing keys", o.Logger, func() (*KeySet, error) { return ReadKeyFile(o.File) }, o.File)
	if err != nil {
		return nil, fmt.Errorf("signing keys: %w", err)
	}
	return &Signer{o: o, file: file}, nil
}

// Life returns how long a token is valid after it was signed.
func (s *Signer) Life() time.Duration { return s.o.Life }

// Sign returns a token with the claims c, valid from now for [Signer.Life]. It returns a *[core.Error] if a claim is
// out of range.
func (s *Signer) Sign(c Claims) (token string, err error) {
	now := s.o.Now()
	c.Cluster, c.IssuedAt, c.Expires = s.o.Cluster, now.Unix(), now.Add(s.o.Life).Unix()
	if err := c.check(); err != nil {
		return "", err
	}
	key := s.file.Get().keys[0]
	options := (&jose.SignerOptions{}).WithType(TokenType).WithHeader("kid", key.ID)
	signer, err := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: key.private}, options)
	if err != nil {
		return "", err
	}
	payload, _ := json.Marshal(c) // texts and numbers
	signed, err := signer.Sign(payload)
	if err != nil {
		return "", err
	}
	return signed.CompactSerialize()
}

// PublicJSON returns the public keys as a JWK Set.
func (s *Signer) PublicJSON() []byte {
	data, _ := json.Marshal(s.file.Get().Public()) // Ed25519 keys have a form
	return data
}
