package access

import (
	"bytes"
	"crypto"
	"crypto/rand"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"testing"

	"github.com/go-jose/go-jose/v4"

	"github.com/omnirelay/leadership/internal/auth/jwks"
)

// publish returns options that trust a key set as an issuer's, and as that of access.bearer. The key of s gets further JSON members.
func publish(t *testing.T, s signer, members string) (asIssuer, asBearer Options) {
	path := missing(t)
	writeKeys(t, path, bytes.Replace(keySetOf(t, s, newSigner(t, "other", jose.ES256)), []byte(`"use":"sig"`), []byte(members), 1))
	return Options{Issuers: []Issuer{{Name: "sso", Issuer: "https://id.example", JWKS: path}}, Entries: reads("sso", "sub:alice")},
		Options{Bearer: Bearer{JWKS: path}, Entries: entries()}
}

func TestAnIssuersKeyCountsWhateverItsCertificate(t *testing.T) {
	s, template := newSigner(t, "k", jose.ES256), &x509.Certificate{SerialNumber: big.NewInt(0x7abc)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, s.key.Public(), s.key)
	if err != nil {
		t.Fatal(err)
	}
	negativeSerial := bytes.Replace(der, []byte{2, 2, 0x7a, 0xbc}, []byte{2, 2, 0xfa, 0xbc}, 1)
	token := bearer(s.sign(t, good(nil), nil))
	for _, members := range []string{
		fmt.Sprintf(`"x5t":%q`, base64.URLEncoding.EncodeToString(make([]byte, 20))),
		fmt.Sprintf(`"x5t#S256":%q`, base64.URLEncoding.EncodeToString(make([]byte, 32))),
		fmt.Sprintf(`"x5c":[%q]`, base64.StdEncoding.EncodeToString(negativeSerial)),
	} {
		asIssuer, asBearer := publish(t, s, members)
		wantAnswer(t, asIssuer, token, "")
		wantAnswer(t, asBearer, token, "ignored, because it cannot be parsed")
	}
	asIssuer, _ := publish(t, s, `"use":"enc"`)
	wantAnswer(t, asIssuer, token, `ignored, because its use is "enc"`)
}

func TestEd25519IsAnotherNameOfEdDSA(t *testing.T) {
	sign := func(s signer, name jose.SignatureAlgorithm) Evidence {
		encode := base64.RawURLEncoding.EncodeToString
		claims, _ := json.Marshal(good(nil))
		text := encode(fmt.Appendf(nil, `{"alg":%q,"kid":%q}`, name, s.id)) + "." + encode(claims)
		signature, err := s.key.Sign(nil, []byte(text), crypto.Hash(0))
		if err != nil {
			t.Fatal(err)
		}
		return bearer(text + "." + encode(signature))
	}
	s := newSigner(t, "k", jose.EdDSA)
	for _, s.algorithm = range []jose.SignatureAlgorithm{"", jose.EdDSA, jwks.Ed25519} {
		asIssuer, asBearer := publish(t, s, `"use":"sig"`)
		for _, name := range []jose.SignatureAlgorithm{jose.EdDSA, jwks.Ed25519} {
			wantAnswer(t, asIssuer, sign(s, name), "")
			wantAnswer(t, asIssuer, sign(newSigner(t, "k", jose.EdDSA), name), "no known key")
		}
		wantAnswer(t, asIssuer, sign(s, "Ed448"), "supported algorithm")
		wantAnswer(t, asBearer, sign(s, jwks.Ed25519), "list its issuer in access.issuers")
	}
}
