package inputfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// Block is a PEM block and the line on which it starts.
type Block struct {
	pem.Block
	Line int
}

// boundary matches a line that is meant to begin or end a block, even if an editor has replaced its dashes or spaces, or
// if it was appended to a file in UTF-16, where two dashes read as U+2D2D.
var boundary = lazy.Regexp(`(?m)^[^#\n]*(?:\p{Pd}{2} ?(?:BEGIN|END)\pZ[A-Z0-9]|\b(?:BEGIN|END).?CERTIFICATE|\x{2D2D}{2}).*`)

// ParsePEM returns all blocks in text that [Decode] returned. [pem.Decode] skips a damaged block, so ParsePEM requires
// a block from each pair of BEGIN and END lines. Text between blocks is a comment, and so is a line that starts with #.
func ParsePEM(text []byte) ([]Block, error) {
	var blocks []Block
	line, counted := 1, 0
	for pair := range slices.Chunk(boundary().FindAllIndex(text, -1), 2) {
		start, end := pair[0][0], pair[len(pair)-1][1]
		line, counted = line+bytes.Count(text[counted:start], []byte("\n")), start
		block, _ := pem.Decode(text[start:end])
		if block == nil {
			return nil, fmt.Errorf("the PEM block at line %d %s", line, damage(string(text[start:end])))
		}
		blocks = append(blocks, Block{*block, line})
	}
	return blocks, nil
}

// damage says why [pem.Decode] has refused a block, and what to do. It quotes nothing that can be part of a key.
func damage(block string) string {
	const copyAgain = "; copy it again from the original, or remove it"
	first, _, _ := strings.Cut(block, "\n")
	last := block[strings.LastIndexByte(block, '\n')+1:]
	odd := strings.TrimLeftFunc(block, func(r rune) bool { return r < utf8.RuneSelf })
	switch {
	case strings.Contains(first, "\u2D2D"):
		return "is UTF-8 in a file that starts as UTF-16; save each part as UTF-8 text, and join them again"
	case odd != "":
		return fmt.Sprintf("contains %+.1q, which is not ASCII%s", odd, copyAgain)
	case strings.Contains(first, `\n`):
		return `has \n in place of its line breaks; replace each \n with a line break`
	case !strings.Contains(first, "BEGIN"):
		return "has no BEGIN line" + copyAgain
	case strings.Contains(first, "--END"), strings.Contains(last, "END") && strings.Contains(last, "BEGIN"):
		return "has BEGIN and END on one line; put each on a line of its own"
	case !strings.Contains(last, "END"):
		return "has no END line" + copyAgain
	case first != strings.TrimLeft(first, " \t"), last != strings.TrimLeft(last, " \t"):
		return "is indented; remove the spaces at the start of its lines"
	case strings.ContainsAny(first+last, `"'`):
		return "is in quotes; remove them"
	}
	return "is damaged" + copyAgain
}

// PEM returns all blocks in the file at path. See [ParsePEM].
func PEM(path string) ([]Block, error) {
	text, err := Read(path, MaxSize)
	if err != nil {
		if errors.Is(err, errBinary) {
			err = fmt.Errorf("%w (convert DER or PKCS #12 to PEM with openssl)", err)
		}
		return nil, err
	}
	blocks, err := ParsePEM(text)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}
	return blocks, nil
}

// CheckPEM is for a file that a library reads itself. It refuses one of which [pem.Decode] would skip a block, or that
// has an incomplete certificate.
func CheckPEM(path string) error {
	blocks, err := PEM(path)
	if err != nil {
		return err
	}
	rest, err := os.ReadFile(path) // PEM has checked its size
	if err != nil {
		return err
	}
	for _, b := range blocks {
		var raw *pem.Block
		if raw, rest = pem.Decode(rest); raw == nil || !bytes.Equal(raw.Bytes, b.Bytes) {
			return fmt.Errorf("%s: save it as UTF-8 without a byte order mark, and with LF or CRLF line endings", path)
		}
		if after, err := asn1.Unmarshal(b.Bytes, new(asn1.RawValue)); b.Type == "CERTIFICATE" && (err != nil || len(after) > 0) {
			return fmt.Errorf("%s: the certificate at line %d is damaged; replace or remove it", path, b.Line)
		}
	}
	return nil
}

// Certificates returns the certificates in a PEM file, in order. The file must contain at least one, and may also
// contain keys. Any other block is refused, because it would have no effect.
func Certificates(path string) ([]*x509.Certificate, error) {
	blocks, err := PEM(path)
	if err != nil {
		return nil, err
	}
	var certs []*x509.Certificate
	for _, b := range blocks {
		switch {
		case b.Type == "CERTIFICATE":
			cert, err := x509.ParseCertificate(b.Bytes)
			if err != nil {
				return nil, fmt.Errorf("%s: the certificate at line %d is invalid: %w; replace or remove it", path, b.Line, err)
			}
			certs = append(certs, cert)
		case !strings.HasSuffix(b.Type, " KEY") && !strings.HasSuffix(b.Type, " PARAMETERS"):
			return nil, fmt.Errorf("%s: the %.40q block at line %d is not supported; convert it to a CERTIFICATE block, or remove it",
				path, b.Type, b.Line)
		}
	}
	if len(certs) == 0 {
		return nil, fmt.Errorf("%s holds no PEM certificate", path)
	}
	return certs, nil
}

// Roots returns the certificates in a PEM file as a pool. After an error the pool is empty. It is never nil, because
// crypto/tls would then trust the system's CAs.
func Roots(path string) (*x509.CertPool, error) {
	roots := x509.NewCertPool()
	certs, err := Certificates(path)
	for _, cert := range certs {
		roots.AddCert(cert)
	}
	return roots, err
}

// KeyPair replaces [tls.LoadX509KeyPair]. Both paths may name the same file.
func KeyPair(certPath, keyPath string) (tls.Certificate, error) {
	certs, err := Certificates(certPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	blocks, err := PEM(keyPath)
	if err != nil {
		return tls.Certificate{}, err
	}
	var certPEM, keyPEM []byte
	for _, cert := range certs {
		certPEM = append(certPEM, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	for _, b := range blocks {
		if b.Type == "ENCRYPTED PRIVATE KEY" || b.Headers["DEK-Info"] != "" {
			return tls.Certificate{}, fmt.Errorf("%s: the private key is encrypted; decrypt it with openssl pkey", keyPath)
		}
		keyPEM = append(keyPEM, pem.EncodeToMemory(&b.Block)...)
	}
	pair, err := tls.X509KeyPair(certPEM, keyPEM)
	if err != nil {
		return pair, fmt.Errorf("%s and %s: %w", certPath, keyPath, err)
	}
	return pair, nil
}
