package fence_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"time"

	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/signing"
)

// A guard with a verifier refuses a fencing token that the registry has not signed.
func ExampleVerifier() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "signed")
	if err != nil {
		panic(err)
	}
	defer func() { _ = os.RemoveAll(dir) }()
	signed, published := signLikeANode(filepath.Join(dir, "signing.json"))

	// With a cluster, call signing.OpenKeys(signing.Source{Location: "https://NODE:7411/control/keys", TLS: roots}).
	keys, err := signing.ParseKeys(published)
	if err != nil {
		panic(err)
	}
	verifier, err := signing.NewVerifier(signing.VerifierOptions{Cluster: "prod", Keys: keys})
	if err != nil {
		panic(err)
	}
	verify := func(ctx context.Context, token string) (fence.Authority, error) {
		c, err := verifier.Verify(ctx, token)
		var refused *signing.TokenError
		if errors.As(err, &refused) && refused.Reason == signing.NoKeys {
			return fence.Authority{}, &fence.NotReadyError{Reason: "no keys yet", RetryAfter: time.Second, Why: err}
		}
		return fence.Authority{Scope: c.Scope, Fence: c.Fence, Term: c.Term, Leader: c.Leader}, err
	}
	marks, err := fence.OpenFile(filepath.Join(dir, "marks"))
	if err != nil {
		panic(err)
	}
	defer func() { _ = marks.Close() }()
	guard, err := fence.New(ctx, fence.Options{Marks: marks, Verifier: verify})
	if err != nil {
		panic(err)
	}
	handler := guard.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}), nil)

	for _, claimed := range []string{"1000", "7"} {
		request, response := httptest.NewRequestWithContext(ctx, http.MethodPost, "/", http.NoBody), httptest.NewRecorder()
		request.Header.Set(fence.ScopeHeader, "billing/eu")
		request.Header.Set(fence.FenceHeader, claimed)
		request.Header.Set(fence.TokenHeader, signed)
		handler.ServeHTTP(response, request)
		fmt.Println("fence", claimed, "admitted:", response.Code == http.StatusOK)
	}
	// Output:
	// fence 1000 admitted: false
	// fence 7 admitted: true
}

// signLikeANode creates a key file, and returns a signed token for fence 7 and the public keys.
func signLikeANode(file string) (token string, published []byte) {
	if err := signing.CreateKeyFile(file, signing.NewKeySet(time.Now())); err != nil {
		panic(err)
	}
	signer, err := signing.OpenSigner(signing.SignerOptions{File: file, Cluster: "prod"})
	if err != nil {
		panic(err)
	}
	token, err = signer.Sign(signing.Claims{Leader: "billing", Scope: "billing/eu", ScopeKind: "custom", Term: 1, Fence: 7, Session: 1})
	if err != nil {
		panic(err)
	}
	return token, signer.PublicJSON()
}
