// From docs/tokens.md, "Verifying".

package program

import (
	"context"
	"crypto/tls"
	"errors"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/signing"
	"time"
)

func options(roots *tls.Config) (fence.Options, error) {
	keys, err := signing.NewURLKeys(signing.URLOptions{URL: "https://registry.example:7411/control/keys", TLS: roots})
	verifier, err := signing.NewVerifier(signing.VerifierOptions{Cluster: "prod", Keys: keys})
	return fence.Options{
		Verifier: fence.VerifierFunc(func(ctx context.Context, token string) (fence.Claims, error) {
			c, err := verifier.Verify(ctx, token)
			var refused *signing.TokenError
			if errors.As(err, &refused) && refused.Reason == signing.NoKeys {
				return fence.Claims{}, &fence.NotReadyError{Reason: "no keys yet", RetryAfter: time.Second, Why: err}
			}
			return fence.Claims{Scope: c.Scope, Fence: c.Fence, Term: c.Term, Leader: c.Leader}, err
		}),
	}, err
}
