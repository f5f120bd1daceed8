package access

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/watched"
	"github.com/omnirelay/leadership/internal/testkit/issuertest"
)

// A token is refused once its signing key has been removed.
func TestARotatedFileCountsAtOnce(t *testing.T) {
	before, after := newSigner(t, "k1", jose.EdDSA), newSigner(t, "k2", jose.ES256)
	path := filepath.Join(t.TempDir(), "keys.json")
	writeKeys(t, path, keySetOf(t, before))
	var told bytes.Buffer
	a := newAuthenticator(t, Options{Bearer: Bearer{JWKS: path}, Logger: slog.New(slog.NewTextHandler(&told, nil))})
	shows := func(s signer) error {
		_, err := a.Authenticate(t.Context(), bearer(s.sign(t, good(nil), nil)))
		return err
	}
	if err := shows(before); err != nil {
		t.Fatal(err)
	}
	wantDenied(t, shows(after), true, "no known key has signed")
	writeKeys(t, path, keySetOf(t, before, after))
	if err := errors.Join(shows(before), shows(after)); err != nil {
		t.Fatal(err)
	}
	writeKeys(t, path, keySetOf(t, after))
	wantDenied(t, shows(before), true, "no known key has signed")

	// What cannot be used changes nothing, and is told once.
	writeKeys(t, path, []byte("{"))
	if err := errors.Join(shows(after), shows(after)); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(shows(after), shows(after)); err != nil {
		t.Fatal(err)
	}
	if n := strings.Count(told.String(), "the last good ones stay in force"); n != 2 {
		t.Errorf("told %d times:\n%s", n, told.String())
	}
	writeKeys(t, path, keySetOf(t, before))
	if err := shows(before); err != nil {
		t.Fatal(err)
	}
	wantDenied(t, shows(after), true, "no known key has signed")
}

func TestAFileMustBeGoodAtTheStart(t *testing.T) {
	ed := newSigner(t, "k", jose.EdDSA)
	private := filepath.Join(t.TempDir(), "private.json")
	data, err := jose.JSONWebKey{Key: ed.key, KeyID: "k"}.MarshalJSON()
	if err != nil {
		t.Fatal(err)
	}
	writeKeys(t, private, fmt.Appendf(nil, `{"keys":[%s]}`, data))
	for path, want := range map[string]string{missing(t): "no such file", private: "holds a private or secret part"} {
		if _, err := New(Options{Cluster: testCluster, Bearer: Bearer{JWKS: path}}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want it to say %q", err, want)
		}
	}
}

// Elections do not depend on who signs tokens, so a node starts without the URL.
func TestTheKeysOfAccessBearerAreFetchedAndRotated(t *testing.T) {
	withFetching(t, func(t *testing.T, f *fetching) {
		f.options.Issuers, f.options.Entries, f.options.Bearer = nil, nil, Bearer{JWKS: issuertest.KeysURL, CA: f.issuer.CAFile}
		f.issuer.Down.Store(true)
		f.restart()
		f.want("old", core.CodeUnavailable, 0)
		f.issuer.Down.Store(false)
		time.Sleep(watched.MinRefresh)
		f.want("old", core.CodeOK, 0)
		f.issuer.Publish(issuertest.Set("old", "new"))
		f.want("new", core.CodeOK, 2*time.Second)
		f.issuer.Publish(issuertest.Set("new"))
		time.Sleep(watched.DefaultMaxAge + time.Second)
		wantDenied(t, f.show("old"), true, "no known key has signed")
	})
}

func TestBadURLsAreRefused(t *testing.T) {
	empty := filepath.Join(t.TempDir(), "empty.pem")
	writeKeys(t, empty, nil)
	for _, b := range []Bearer{
		{JWKS: "http://id.example/keys"}, {JWKS: "ftp://id.example/keys"}, {JWKS: "https:///keys"}, {JWKS: "https://u:p@id.example/keys"}, {JWKS: "://"},
		{JWKS: "https://id.example/keys", CA: missing(t)}, {JWKS: "https://id.example/keys", CA: empty},
	} {
		if a, err := New(Options{Cluster: testCluster, Bearer: b}); err == nil {
			a.Close()
			t.Errorf("%+v was taken", b)
		}
	}
}
