package signing

import (
	"context"
	"crypto/ed25519"
	"crypto/tls"
	"fmt"
	"log/slog"
	"path/filepath"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/adapters/watched"
	"github.com/omnirelay/leadership/core"
)

// These are the media type of a key set, and the defaults of [VerifierOptions] and [URLOptions].
//
// Deprecated: Leave an option at zero to get its default.
const (
	ContentType         = "application/jwk-set+json"
	DefaultLeeway       = leeway
	DefaultFetchTimeout = watched.DefaultFetchTimeout
	DefaultMaxAge       = watched.DefaultMaxAge
	DefaultMinRefresh   = watched.MinRefresh
)

// PublicKeys, FileKeys and URLKeys are public keys from memory, a file and a URL.
//
// Deprecated: Use [Keys].
type (
	PublicKeys = Keys
	FileKeys   = Keys
	URLKeys    = Keys
)

// URLOptions say where keys are published.
//
// Deprecated: Use [Source].
type URLOptions struct {
	URL        string        // must use https
	TLS        *tls.Config   // roots and client certificate; nil: the system's
	Timeout    time.Duration // of one fetch; 0: DefaultFetchTimeout
	MaxAge     time.Duration // after which keys are fetched again; 0: DefaultMaxAge
	MinRefresh time.Duration // the shortest time between two fetches; 0: DefaultMinRefresh
	Logger     *slog.Logger  // nil: silent
	Now        func() time.Time
}

// NewURLKeys returns keys that are fetched from a URL on first use.
//
// Deprecated: Use [OpenKeys].
func NewURLKeys(o URLOptions) (*URLKeys, error) {
	if !strings.Contains(o.URL, "://") { // OpenKeys would read a file
		return nil, fmt.Errorf("keys URL %q: want https://HOST/PATH", o.URL)
	}
	keys, err := OpenKeys(Source{Location: o.URL, TLS: o.TLS, Timeout: o.Timeout, MaxAge: o.MaxAge, MinRefresh: o.MinRefresh, Logger: o.Logger, Now: o.Now})
	if err != nil {
		return nil, err
	}
	return keys, nil
}

// OpenKeysFile returns keys that are reloaded when their file changes.
//
// Deprecated: Use [OpenKeys].
func OpenKeysFile(path string, logger *slog.Logger) (*FileKeys, error) {
	if strings.Contains(path, "://") { // OpenKeys would fetch a URL
		path = filepath.Clean(path)
	}
	return OpenKeys(Source{Location: path, Logger: logger})
}

// Key returns the Ed25519 key with the given id, or a *[TokenError].
//
// Deprecated: Use [Verifier.Verify] or [Keys.Payload].
func (k *Keys) Key(ctx context.Context, kid string) (ed25519.PublicKey, error) {
	keys, err := k.matching(ctx, jose.Header{KeyID: kid, Algorithm: string(jose.EdDSA)})
	if err != nil {
		return nil, err
	}
	if kid == "" { // it matches the only key of a set
		return nil, refuse(UnknownKey, "kid", "is missing")
	}
	return keys[0].Key.(ed25519.PublicKey), nil
}

// Public returns the public keys.
//
// Deprecated: Use [Signer.PublicJSON].
func (s *Signer) Public() jose.JSONWebKeySet { return s.file.Get().Public() }

func checkID(id string) error {
	if len(id) > 128 || !utf8.ValidString(id) {
		return core.Invalid("jti", "want at most 128 bytes of UTF-8")
	}
	return nil
}
