package signing

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/json"

	"github.com/omnirelay/leadership/adapters/watched"
)

// Bounds of a token's life. A leader asks for a fresh token when half of it is over.
const (
	DefaultLife = time.Hour
	MinLife     = time.Minute
	MaxLife     = 24 * time.Hour
)

// SignerOptions say with what a Signer signs.
type SignerOptions struct {
	File    string           // private JWK Set, mode 0600; re-read when it changes
	Cluster string           // the issuer
	Life    time.Duration    // of a token, MinLife to MaxLife in whole seconds; 0: DefaultLife
	Logger  *slog.Logger     // nil: silent
	Now     func() time.Time // wall clock; nil: time.Now
}

// Signer signs tokens with the first key of a file. Safe for concurrent use.
type Signer struct {
	o    SignerOptions
	file *watched.Files[*KeySet]
}

// OpenSigner reads the key file. It fails when that cannot be used now; a file that
// becomes unusable later leaves the last good keys in force and is logged.
func OpenSigner(o SignerOptions) (*Signer, error) {
	o.Life = cmp.Or(o.Life, DefaultLife)
	if o.Life < MinLife || o.Life > MaxLife || o.Life%time.Second != 0 {
		return nil, fmt.Errorf("a token's life of %v; want %v to %v in whole seconds", o.Life, MinLife, MaxLife)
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

// Life is how long a token is valid after it was signed.
func (s *Signer) Life() time.Duration { return s.o.Life }

// Sign makes a token of c, issued by the cluster now and valid for Life. It returns
// a *core.Error when a claim breaks a limit.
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

// PublicJSON is what resources verify with, as a JWK Set: all keys
// of the file, without their private parts.
func (s *Signer) PublicJSON() []byte {
	data, _ := json.Marshal(s.file.Get().Public()) // Ed25519 keys have a form
	return data
}
