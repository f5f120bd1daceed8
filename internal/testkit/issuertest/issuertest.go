// Package issuertest is a token issuer for tests in virtual time.
package issuertest

import (
	"context"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"
	"github.com/go-jose/go-jose/v4/jwt"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// URL is the iss claim, and where discovery begins. KeysURL is where it leads.
const (
	URL     = "https://id.example"
	KeysURL = URL + "/keys"
)

// Issuer serves a discovery document and a key set, on a network of its own. A URL with ?token=X needs the bearer token X.
type Issuer struct {
	CAFile  string
	Fetches atomic.Int64 // of the keys
	Down    atomic.Bool  // it answers 503
	Delay   atomic.Int64 // of each answer, as a time.Duration

	network *virtual.Network
	keys    atomic.Pointer[[]byte]
}

// Start starts an issuer that runs until the test ends.
func Start(t testing.TB, keys []byte) *Issuer {
	t.Helper()
	i := &Issuer{network: virtual.NewNetwork(time.Millisecond), CAFile: filepath.Join(t.TempDir(), "ca.pem")}
	i.Publish(keys)
	ca, err := transport.NewAuthority("issuer")
	if err != nil {
		t.Fatal(err)
	}
	pair, err := ca.IssueNode("id.example")
	cert, pairErr := tls.X509KeyPair(pair.Cert, pair.Key)
	if err := errors.Join(err, pairErr, os.WriteFile(i.CAFile, ca.CertPEM(), 0o600)); err != nil {
		t.Fatal(err)
	}
	server := &http.Server{Handler: http.HandlerFunc(i.serve), ErrorLog: log.New(io.Discard, "", 0)}
	listener := tls.NewListener(i.network.Listen("id.example:443"), &tls.Config{Certificates: []tls.Certificate{cert}})
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(i.network.Close)
	return i
}

// Publish replaces the key set.
func (i *Issuer) Publish(keys []byte) { i.keys.Store(&keys) }

// Dial connects to the issuer's network.
func (i *Issuer) Dial(ctx context.Context, _, address string) (net.Conn, error) {
	return i.network.Dial(ctx, "node", address)
}

func (i *Issuer) serve(w http.ResponseWriter, r *http.Request) {
	body := fmt.Appendf(nil, `{"issuer":%q,"jwks_uri":%q}`, URL, KeysURL)
	if r.URL.Path != "/.well-known/openid-configuration" {
		i.Fetches.Add(1)
		body = *i.keys.Load()
	}
	if !backoff.Sleep(r.Context(), time.Duration(i.Delay.Load())) || i.Down.Load() {
		w.WriteHeader(http.StatusServiceUnavailable)
		return
	}
	if token := r.FormValue("token"); token != "" && r.Header.Get("Authorization") != "Bearer "+token {
		w.WriteHeader(http.StatusUnauthorized)
		return
	}
	w.Write(body)
}

// Key is a signing key that is derived from its id.
type Key string

func (k Key) private() *jose.JSONWebKey {
	seed := sha256.Sum256([]byte(k))
	return &jose.JSONWebKey{Key: ed25519.NewKeyFromSeed(seed[:]), KeyID: string(k)}
}

// Token returns a token that is valid for a day.
func (k Key) Token(subject, audience string) string {
	signer, _ := jose.NewSigner(jose.SigningKey{Algorithm: jose.EdDSA, Key: k.private()}, nil) // the key and the claims are valid
	token, _ := jwt.Signed(signer).Claims(map[string]any{"iss": URL, "sub": subject, "aud": audience, "exp": time.Now().Add(24 * time.Hour).Unix()}).Serialize()
	return token
}

// Set returns the public keys as a JWK Set.
func Set(keys ...Key) []byte {
	var set jose.JSONWebKeySet
	for _, k := range keys {
		set.Keys = append(set.Keys, k.private().Public())
	}
	data, _ := json.Marshal(set) // the keys are valid
	return data
}
