package inputfile

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/binary"
	"encoding/pem"
	"errors"
	"fmt"
	"math/big"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"unicode/utf16"
)

func save(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "input")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func asUTF16(text string, order binary.AppendByteOrder) string {
	var data []byte
	for _, unit := range utf16.Encode([]rune(text)) {
		data = order.AppendUint16(data, unit)
	}
	return string(data)
}

// savedAs returns the text as different programs save it.
func savedAs(text string) map[string]string {
	crlf := strings.ReplaceAll(text, "\n", "\r\n")
	return map[string]string{
		"plain":     text,
		"BOM":       byteOrderMark + text,
		"CRLF":      crlf,
		"CR":        strings.ReplaceAll(text, "\n", "\r"),
		"UTF-16 LE": asUTF16(byteOrderMark+crlf, binary.LittleEndian),
		"UTF-16 BE": asUTF16(byteOrderMark+text, binary.BigEndian),
	}
}

func wantError(t *testing.T, err error, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if err == nil || !strings.Contains(err.Error(), part) {
			t.Errorf("got error %v, want one with %q", err, part)
		}
	}
}

func TestEveryEncodingGivesTheSameText(t *testing.T) {
	const text = " pässwörd 🔑 \nsecond line\n"
	for name, content := range savedAs(text) {
		path := save(t, content)
		if got, err := Read(path, MaxSize); err != nil || string(got) != text {
			t.Errorf("%s: got %q, %v", name, got, err)
		}
		if got, err := Secret(path); err != nil || got != " pässwörd 🔑 " {
			t.Errorf("%s: got the secret %q, %v", name, got, err)
		}
	}
	if got, err := Secret(save(t, "\xe4\xff")); err != nil || got != "\xe4\xff" {
		t.Errorf("Latin-1: got the secret %q, %v", got, err)
	}
}

func TestAnUnusablePasswordIsRefusedWithItsCause(t *testing.T) {
	for content, want := range map[string]string{"": "has 0 bytes", "\nhunter": "has 0 bytes", "hunter\u200b\n": `character "\u200b"`} {
		path := save(t, content)
		_, err := Secret(path)
		wantError(t, err, path, want)
	}
}

func TestUnreadableTextIsRefusedWithItsCause(t *testing.T) {
	for content, want := range map[string]string{
		asUTF16("a\n", binary.LittleEndian):                           "line 1 contains a NUL byte",
		"a\n" + asUTF16(byteOrderMark+"b\n", binary.LittleEndian):     "line 2 contains a NUL byte",
		"\xff\xfe\x00\x00a\x00\x00\x00":                               "UTF-32",
		asUTF16(byteOrderMark+"a\n", binary.BigEndian) + "b":          "line 2 is not valid UTF-16",
		asUTF16(byteOrderMark, binary.BigEndian) + "\xd8\x00\x00\x61": "line 1 is not valid UTF-16",
		"a\r\n" + byteOrderMark + "b\n":                               `line 2 starts with an invisible byte order mark (\ufeff)`,
		byteOrderMark + byteOrderMark + "a":                           "line 1 starts with an invisible byte order mark",
		"password\x1a":                                                "line 1 ends with an invisible Ctrl-Z",
		strings.Repeat("a", 101):                                      "larger than the limit of 100 bytes",
	} {
		path := save(t, content)
		_, err := Read(path, 100)
		wantError(t, err, path, want)
	}
	if _, err := Read(filepath.Join(t.TempDir(), "absent"), 1); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("got %v for a missing file", err)
	}
}

type endless struct{ read int }

func (e *endless) Read(p []byte) (int, error) {
	e.read += len(p)
	return len(p), nil
}

func TestAnEmptyFileDiffersFromAMissingOne(t *testing.T) {
	for _, content := range []string{"", byteOrderMark} {
		if text, err := Read(save(t, content), MaxSize); text == nil || len(text) > 0 || err != nil {
			t.Errorf("%q: %#v, %v", content, text, err)
		}
	}
}

func TestReadingStopsAtTheLimit(t *testing.T) {
	var source endless
	_, err := ReadFrom("stream", &source, 1000)
	wantError(t, err, "limit")
	if source.read > 1001 {
		t.Errorf("read %d bytes", source.read)
	}
}

func selfSigned(t *testing.T, serial byte) (cert, key string) {
	t.Helper()
	private := ed25519.NewKeyFromSeed(bytes.Repeat([]byte{serial}, ed25519.SeedSize))
	template := &x509.Certificate{SerialNumber: big.NewInt(int64(serial))}
	der, err := x509.CreateCertificate(nil, template, template, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	keyDER, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: keyDER}))
}

func TestNoCertificateOfABundleIsDropped(t *testing.T) {
	a, key := selfSigned(t, 1)
	b, _ := selfSigned(t, 2)
	bundles := savedAs(a + b)
	bundles["trailing spaces"] = strings.ReplaceAll(a+b, "\n", " \t\n")
	bundles["empty lines"] = strings.ReplaceAll(a+b, "\n", "\n\n")
	bundles["no final line break"] = strings.TrimSpace(a + b)
	bundles["comments"] = "BACKEND CERTIFICATE\nsubject=caf\xe9\n" + a + "# " + strings.ReplaceAll(a, "\n", "\n# ") + "\n" + b
	bundles["with the key"] = a + key + b
	for name, bundle := range bundles {
		path := save(t, bundle)
		certs, err := Certificates(path)
		if err != nil || len(certs) != 2 || certs[1].SerialNumber.Int64() != 2 {
			t.Errorf("%s: got %d certificates, %v", name, len(certs), err)
		}
		if pair, err := KeyPair(path, save(t, byteOrderMark+key)); err != nil || len(pair.Certificate) != 2 || pair.Leaf == nil {
			t.Errorf("%s: got a chain of %d, %v", name, len(pair.Certificate), err)
		}
	}
}

func TestADamagedBundleIsRefusedWithItsLine(t *testing.T) {
	a, _ := selfSigned(t, 1)
	_, body, _ := strings.Cut(a, "\n")
	for first, want := range map[string]string{
		a[:100] + "\n":        "line 1 has no END line",
		body:                  "has no BEGIN line",
		a[:40] + "!" + a[41:]: "line 1 is damaged",
		a[1:]:                 "line 1 is damaged",
		strings.ReplaceAll(a, "-----", "——-"):                 `line 1 contains "\u2014"`,
		strings.ReplaceAll(a, "-----", ""):                    "line 1 is damaged",
		strings.ReplaceAll(a, " ", "\u00a0"):                  `line 1 contains "\u00a0"`,
		a[:40] + "\u200b" + a[40:]:                            `line 1 contains "\u200b"`,
		"# " + a:                                              "has no BEGIN line",
		strings.TrimSpace(a):                                  "line 1 has BEGIN and END on one line",
		strings.ReplaceAll(a, "\n", " ") + "\n":               "line 1 has BEGIN and END on one line",
		strings.ReplaceAll(a, "\n", `\n`) + "\n":              `line 1 has \n in place of its line breaks`,
		"a:\n  " + strings.ReplaceAll(a, "\n", "\n  ") + "\n": "line 2 is indented",
		`"` + strings.TrimSpace(a) + "\"\n":                   "line 1 is in quotes",
		a + "\n" + a[:40] + "!" + a[41:]:                      fmt.Sprintf("line %d is damaged", strings.Count(a, "\n")+2),
		a[:28] + "AAAA" + a[32:]:                              "certificate at line 1 is invalid",
		strings.ReplaceAll(a, "CERTIFICATE", "X509 CRL"):      `"X509 CRL" block at line 1`,
		"\x30\x82\x00":                                        "convert DER",
	} {
		path := save(t, first+a)
		roots, err := Roots(path)
		wantError(t, err, path, want)
		if !x509.NewCertPool().Equal(roots) {
			t.Errorf("%s: the pool is nil or not empty", want)
		}
	}
}

// The shell's >> appends UTF-8 to a file that PowerShell has saved as UTF-16.
func TestACertificateInAnotherEncodingIsNotSkipped(t *testing.T) {
	a, _ := selfSigned(t, 1)
	for _, appended := range []string{a, a + "\n", "\n" + a} {
		_, err := Certificates(save(t, savedAs(a)["UTF-16 LE"]+appended))
		wantError(t, err, "UTF-16", "as UTF-8 text")
	}
}

func TestCheckPEMRefusesWhatALibraryWouldSkip(t *testing.T) {
	a, key := selfSigned(t, 1)
	b, _ := selfSigned(t, 2)
	for name, content := range savedAs(a + key + b) {
		if err := CheckPEM(save(t, content)); name != "plain" && name != "CRLF" {
			wantError(t, err, "save it as UTF-8 without a byte order mark")
		} else if err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
	wantError(t, CheckPEM(save(t, a[:40]+"!"+a[41:]+b)), "line 1 is damaged")
	wantError(t, CheckPEM(save(t, a[:93]+a[158:]+b)), "certificate at line 1 is damaged")
}

func TestAWrongKeyIsRefusedWithItsCause(t *testing.T) {
	cert, key := selfSigned(t, 1)
	_, other := selfSigned(t, 2)
	for content, want := range map[string]string{
		other: "does not match",
		strings.ReplaceAll(key, "PRIVATE", "ENCRYPTED PRIVATE"): "is encrypted",
	} {
		path := save(t, content)
		_, err := KeyPair(save(t, cert), path)
		wantError(t, err, path, want)
	}
}

func FuzzDecodeAndParsePEM(f *testing.F) {
	for _, content := range savedAs("-----BEGIN A-----\nAAAA\n-----END A-----\n") {
		f.Add([]byte(content))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		text, err := Decode(data)
		if err != nil {
			return
		}
		if bytes.ContainsAny(text, "\r\x00") || bytes.HasPrefix(text, []byte(byteOrderMark)) {
			t.Fatalf("decoded to %q", text)
		}
		blocks, err := ParsePEM(text)
		begun := regexp.MustCompile(`(?m)^\s*-----BEGIN [A-Z]`).FindAll(text, -1)
		if len(blocks) > bytes.Count(text, []byte("BEGIN ")) || err == nil && len(blocks) < len(begun) {
			t.Fatalf("found %d blocks in %q", len(blocks), text)
		}
	})
}
