package issuerkeys

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/issuertest"
)

func TestDiscoveryRefusesAnotherIssuerAndPlainHTTP(t *testing.T) {
	for document, want := range map[string]string{
		`{"issuer":"https://a/","jwks_uri":"https://a/keys"}`: `is for the issuer "https://a/"`,
		`{"issuer":"https://a","jwks_uri":"http://a/keys"}`:   "not a plain https URL",
		`{"issuer":"https://a","jwks_uri":"keys.json"}`:       "not a plain https URL",
		`<html>`: "not a discovery document",
	} {
		if _, err := parseDiscovery([]byte(document), "https://a"); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", document, err, want)
		}
	}
}

// format1 must stay readable under this name, or an upgrade during an issuer's outage loses the keys.
const format1 = `{"format":1,"issuer":"https://a","origin":"703e36a3181357a79e12824786af5038","fetched":"2026-01-01T00:00:00Z",
"set":"{\"keys\":[{\"kty\":\"OKP\",\"crv\":\"Ed25519\",\"x\":\"11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo\"}]}"}`

func TestFormat1Opens(t *testing.T) {
	if _, _, err := parseStored([]byte(format1), Origin{Issuer: "https://a"}); err != nil {
		t.Error(err)
	}
}

func FuzzIssuerDocuments(f *testing.F) {
	f.Add([]byte(format1))
	f.Add([]byte(`{"issuer":"https://a","jwks_uri":"https://a/keys"}`))
	f.Add(issuertest.Set("a", "b"))
	o := Origin{Issuer: "https://a"}
	f.Fuzz(func(t *testing.T, data []byte) {
		if location, err := parseDiscovery(data, o.Issuer); err == nil && !strings.HasPrefix(strings.ToLower(location), "https://") {
			t.Fatalf("discovered %q", location)
		}
		if keys, _, err := parseStored(data, o); (keys == nil) == (err == nil) {
			t.Fatalf("got %v and %v", keys, err)
		}
		first, _ := o.Format().Parse(data)
		if second, _ := o.Format().Parse(data); !first.Equal(second) {
			t.Fatal("a set differs from itself")
		}
	})
}
