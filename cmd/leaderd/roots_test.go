//go:build linux

package main

import (
	"bytes"
	"crypto/x509"
	"os"
	"os/exec"
	"testing"
)

// The container image has no CA bundle. A process loads the system's roots only once, so the test starts itself again.
func TestPublicServersAreVerifiedWithoutACABundle(t *testing.T) {
	if os.Getenv("SSL_CERT_FILE") != os.DevNull {
		cmd := exec.Command("/proc/self/exe", "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "SSL_CERT_FILE="+os.DevNull, "SSL_CERT_DIR="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
		return
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		t.Fatal(err)
	}
	subjects := bytes.Join(roots.Subjects(), nil) //nolint:staticcheck // it is complete on Linux
	for _, name := range []string{"Amazon Root CA 1", "ISRG Root X1", "GTS Root R1", "DigiCert Global Root G2"} {
		if !bytes.Contains(subjects, []byte(name)) {
			t.Errorf("%s is not trusted", name)
		}
	}
}
