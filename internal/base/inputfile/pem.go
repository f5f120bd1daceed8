package inputfile

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"regexp"
	"strings"
)

// Block is a PEM block and the line on which it starts.
type Block struct {
	pem.Block
	Line int
}

// boundary matches the start of the first or last line of a block, even if an editor has replaced its dashes.
var boundary = regexp.MustCompile(`[-\p{Pd}]{2,} ?(BEGIN|END) [A-Z0-9 ]+[-\p{Pd}]{0,5}`)

// ParsePEM returns all blocks in text that [Decode] returned. Unlike [pem.Decode], it reports a damaged block instead
// of skipping it. Blocks may be indented, and may follow each other without a line break. Text between blocks is a
// comment, and so is a line that starts with #.
func ParsePEM(text []byte) ([]Block, error) {
	var blocks []Block
	var open []byte // the block that has begun
	number, begun := 0, 0
	for line := range bytes.Lines(text) {
		number++
		if line = bytes.TrimSpace(line); bytes.HasPrefix(line, []byte("#")) {
			continue
		}
		for len(line) > 0 {
			at := boundary.FindIndex(line)
			if at == nil {
				if open != nil {
					open = fmt.Appendf(open, "%s\n", line)
				}
				break
			}
			before, marker := line[:at[0]], line[at[0]:at[1]]
			line = line[at[1]:]
			switch begins := bytes.Contains(marker, []byte("BEGIN ")); {
			case begins && open != nil:
				return nil, damaged(begun, "has no END line")
			case begins:
				open, begun = fmt.Appendf(nil, "%s\n", marker), number
			case open == nil:
				return nil, damaged(number, "has no BEGIN line")
			default:
				block, _ := pem.Decode(fmt.Appendf(open, "%s\n%s\n", before, marker))
				if block == nil {
					return nil, damaged(begun, "is damaged")
				}
				blocks, open = append(blocks, Block{*block, begun}), nil
			}
		}
	}
	if open != nil {
		return nil, damaged(begun, "has no END line")
	}
	return blocks, nil
}

func damaged(line int, how string) error {
	return fmt.Errorf("the PEM block at line %d %s; copy it again from the original, or remove it", line, how)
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
