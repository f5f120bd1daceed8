package postgres

import (
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func fileWith(t *testing.T, name string, content []byte) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestTenantOfAURL(t *testing.T) {
	for parameters, want := range map[string]string{
		"options=-c%20work_mem%3D1MB":                 "",
		"schema=public":                               "public",
		"search_path=%22$user%22,%20public":           "public",
		"Search_Path=a":                               "a",
		"schema=a&options=-csearch_path%3Da":          "a",
		"schema=public&search_path=b":                 "b",
		"schema=a":                                    "a",
		"currentSchema=a,public":                      "a",
		"schema_search_path=shared,a":                 "shared,a",
		"options=-csearch_path%3Da":                   "a",
		"options=--search-path%3Da,%5C%20b%20-cx%3Dy": "a,b",
	} {
		if got := must(parseURL("postgres://db/app?" + parameters)).tenant.name; got != want {
			t.Errorf("%s: got %q, want %q", parameters, got, want)
		}
	}
}

func TestEachHostHasItsOwnSettings(t *testing.T) {
	passwords := fileWith(t, "pgpass", []byte("a:*:*:*:first\nb:*:*:*:second\n"))
	services := fileWith(t, "services", []byte("[app]\nhostaddr=127.0.0.9\nsslmode=require\nkeepalives=1\n"))
	for text, want := range map[string]string{
		"host=a,b,c,c hostaddr=127.0.0.1,127.0.0.2,127.0.0.3,127.0.0.4 sslmode=prefer passfile=" + passwords: "a first [127.0.0.1] true 1; " +
			"b second [127.0.0.2] true 1; c first [127.0.0.3] true 1; c first [127.0.0.4] true 1; ",
		"hostaddr=127.0.0.1,::1 port=1,2 sslmode=disable": "127.0.0.1  [127.0.0.1] false 0; ::1  [::1] false 0; ",
		"service=app servicefile=" + services:             "127.0.0.9  [127.0.0.9] true 0; ",
	} {
		var got string
		for _, c := range must(parseURL(text)).hosts {
			got += fmt.Sprintf("%s %s %s %v %d; ", c.Host, c.Password, must(c.LookupFunc(t.Context(), c.Host)), c.TLSConfig != nil, len(c.Fallbacks))
			if len(c.RuntimeParams) != 2 {
				t.Errorf("%s: the server gets %v", text, c.RuntimeParams)
			}
		}
		if got != want {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}

// A parameter that protects the connection is applied or refused, but never dropped.
func TestSecurityParameters(t *testing.T) {
	t.Setenv("HOME", t.TempDir())
	public, key, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{
		SerialNumber: big.NewInt(7), DNSNames: []string{"db"}, NotAfter: time.Now().Add(time.Hour),
		IsCA: true, BasicConstraintsValid: true, KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageCRLSign,
	}
	cert := must(x509.ParseCertificate(must(x509.CreateCertificate(rand.Reader, template, template, public, key))))
	ca := url.PathEscape(fileWith(t, "ca", pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})))
	revoking := func(serial int64) string {
		list := &x509.RevocationList{Number: big.NewInt(1), RevokedCertificateEntries: []x509.RevocationListEntry{{SerialNumber: big.NewInt(serial), RevocationTime: time.Now()}}}
		return fileWith(t, "0a1b.r0", pem.EncodeToMemory(&pem.Block{Type: "X509 CRL", Bytes: must(x509.CreateRevocationList(rand.Reader, list, cert, key))}))
	}
	listener := must(tls.Listen("tcp", "127.0.0.1:0", &tls.Config{MaxVersion: tls.VersionTLS12, Certificates: []tls.Certificate{{Certificate: [][]byte{cert.Raw}, PrivateKey: key}}}))
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			_, _ = conn.Write([]byte{0})
			_ = conn.Close()
		}
	}()
	whole := string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw}))
	damaged := url.PathEscape(fileWith(t, "ca", []byte(whole[:100]+"\n"+whole)))
	verified := "db?sslmode=verify-full&sslrootcert=" + ca
	for text, want := range map[string]string{
		"db?sslmode=no-verify":                                           "<nil>",
		"db?sslrootcert=" + damaged:                                      "line 1 has no END line",
		"db?requiressl=1&requirepeer=postgres":                           "<nil>",
		"db?sslaccept=strict&sslcert=" + ca:                              "<nil>",
		"other?sslaccept=strict&sslcert=" + ca:                           "x509: certificate is valid for db",
		"db?sslaccept=strict":                                            "x509: ",
		"db?sslmode=verify-full&ssl=true":                                "x509: ",
		"db?sslmode=verify-ca&ssl":                                       "x509: ",
		"db?ssl=true":                                                    "set sslrootcert=FILE",
		"db?ssl=1":                                                       "set sslrootcert=FILE",
		"db?ssl":                                                         "set sslrootcert=FILE",
		"db?ssl=True&sslmode=":                                           "set sslrootcert=FILE",
		"db?sslmode=prefer&ssl=true":                                     "set sslrootcert=FILE",
		"db/a@b?leadership.schema=a&ssl=true":                            "set sslrootcert=FILE", // only nodes take this URL
		"db?ssl=true&sslrootcert=" + ca:                                  "<nil>",
		"other?ssl=true&sslrootcert=" + ca:                               "connect by a name that the certificate has",
		"other?sslmode=verify-ca&ssl=true&sslrootcert=" + ca:             "<nil>",
		"db?ssl=true&sslmode=require":                                    "<nil>",
		"db?sslmode=require&ssl=true":                                    "<nil>",
		"db?sslmode=no-verify&ssl=true":                                  "<nil>",
		"db?ssl=require":                                                 "<nil>",
		"db?ssl=true&sslaccept=accept_invalid_certs":                     "<nil>",
		"db?sslmode=verify-full&sslaccept=accept_invalid_certs":          "x509: ",
		"db?ssl=true&sslfactory=org.postgresql.ssl.NonValidatingFactory": "sslmode=require to accept",
		verified + "&sslcrl=missing":                                     "<nil>",
		verified + "&sslcrl=" + revoking(8):                              "<nil>",
		verified + "&sslcrl=" + revoking(7):                              "is revoked",
		verified + "&sslcrldir=" + filepath.Dir(revoking(7)):             "is revoked",
		verified + "&ssl_min_protocol_version=TLSv1.3":                   "protocol version",
		"db?ssl_max_protocol_version=SSLv3":                              "must be TLSv1",
		"db?gssencmode=require":                                          "not supported",
		"db?sslidentity=client.p12":                                      "not supported",
		"?host=/run&requirepeer=postgres":                                "not supported",
		"a,b?hostaddr=127.0.0.1":                                         "one address for each host",
	} {
		target, err := parseURL("postgres://" + text)
		if err == nil {
			conn := tls.Client(must(net.Dial("tcp", listener.Addr().String())), target.hosts[0].TLSConfig)
			err = conn.HandshakeContext(t.Context())
			_ = conn.Close()
		}
		if !strings.Contains(fmt.Sprint(err)+certificateRemedy(err), want) {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
	for _, c := range []struct{ variable, query, want string }{
		{"PGSSLMODE=require", "ssl=true", "verified"},
		{"PGSSLMODE=disable", "ssl=true", "verified"},
		{"PGSSLMODE=verify-full", "ssl=require", "verified"},
		{"PGSSLMODE=verify-full", "sslmode=", "verified"},
		{"PGSSLMODE=", "sslrootcert=" + ca, "verified"},
		{"PGSSLMODE=disable", "sslrootcert=" + ca, "may be plain"},
		{"PGSSLMODE=", "", "may be plain"},
		{"PGREQUIRESSL=1", "", "encrypted"},
		{"PGREQUIRESSL=1", "sslmode=disable", "may be plain"},
		{"PGGSSENCMODE=require", "", "refused"},
		{"PGGSSENCMODE=require", "gssencmode=disable", "may be plain"},
		{"PGSSLMINPROTOCOLVERSION=SSLv3", "", "refused"},
	} {
		t.Run(c.variable, func(t *testing.T) {
			name, value, _ := strings.Cut(c.variable, "=")
			t.Setenv(name, value)
			got := "encrypted"
			switch target, err := parseURL("postgres://db?" + c.query); {
			case err != nil:
				got = "refused"
			case target.hosts[0].TLSConfig == nil || len(target.hosts[0].Fallbacks) > 0:
				got = "may be plain"
			case verifies(target.hosts[0].TLSConfig):
				got = "verified"
			}
			if got != c.want {
				t.Errorf("%s: got %s, want %s", c.query, got, c.want)
			}
		})
	}
}

func TestAServiceFileIsNotOverriddenInSilence(t *testing.T) {
	service := "service=a servicefile=" + fileWith(t, "services", []byte("[a]\nhost=db\nsslmode=verify-full\nleadership_schema=a\n"))
	if must(parseURL(service)).ignored == nil || must(parseURL(service+" leadership_schema=leadership")).ignored != nil {
		t.Error("a schema in the service file must be refused, unless the URL names one")
	}
	for parameter, verifies := range map[string]bool{" ssl=true": true, " requiressl=1": true, " ssl=true sslmode=require": false} {
		if must(parseURL(service + parameter)).hosts[0].TLSConfig.InsecureSkipVerify == verifies {
			t.Errorf("%s: the certificate is checked: %v", parameter, !verifies)
		}
	}
}
