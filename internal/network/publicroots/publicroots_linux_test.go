package publicroots

import (
	"bytes"
	"encoding/pem"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// A process loads the system's CAs only once, so the test starts itself again.
func TestMozillasCAsApplyOnlyIfTheSystemHasNone(t *testing.T) {
	if want := os.Getenv("WANT_ROOTS"); want != "" {
		got := "system"
		if p := Pool(); p != nil {
			got = "others"
			if bytes.Contains(bytes.Join(p.Subjects(), nil), []byte("ISRG Root X1")) { //nolint:staticcheck // it is not the system's pool
				got = "mozilla"
			}
		}
		if got != want {
			t.Errorf("got the CAs of %s, want %s", got, want)
		}
		return
	}
	one := filepath.Join(t.TempDir(), "ca.pem")
	for root := range bundle.Roots() {
		if err := os.WriteFile(one, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate}), 0o600); err != nil {
			t.Fatal(err)
		}
		break
	}
	for file, want := range map[string]string{os.DevNull: "mozilla", one: "system"} {
		cmd := exec.Command("/proc/self/exe", "-test.run", "^"+t.Name()+"$")
		cmd.Env = append(os.Environ(), "WANT_ROOTS="+want, "SSL_CERT_FILE="+file, "SSL_CERT_DIR="+t.TempDir())
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Errorf("%v: %s", err, out)
		}
	}
}
