package jwks

import (
	"crypto/ed25519"

	"github.com/go-jose/go-jose/v4"
)

// Ed25519 is the name in RFC 9864 for EdDSA with an Ed25519 key. Keys and signatures are the same under both names, but go-jose
// knows only the older one.
const Ed25519 jose.SignatureAlgorithm = "Ed25519"

func olderName(a jose.SignatureAlgorithm) jose.SignatureAlgorithm {
	if a == Ed25519 {
		return jose.EdDSA
	}
	return a
}

func verifierOf(k jose.JSONWebKey) any {
	if key, ok := k.Key.(ed25519.PublicKey); ok {
		return ed25519Verifier(key)
	}
	return k.Key
}

// ed25519Verifier implements [jose.OpaqueVerifier] for both names.
type ed25519Verifier ed25519.PublicKey

func (v ed25519Verifier) VerifyPayload(payload, signature []byte, a jose.SignatureAlgorithm) error {
	if olderName(a) != jose.EdDSA || !ed25519.Verify(ed25519.PublicKey(v), payload, signature) {
		return jose.ErrCryptoFailure
	}
	return nil
}
