package watched

import (
	"encoding/pem"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"testing"
	"time"
)

func TestTheCAFileIsReadForEachFetch(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "\xef\xbb\xbfkeys") }))
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	defer server.Close()
	ca := filepath.Join(t.TempDir(), "ca.pem")
	source := Source{Location: server.URL, CAFile: ca, MinRefresh: time.Nanosecond, Timeout: time.Minute}
	u, err := Fetch("the keys", source, 100, func(data []byte) (string, error) { return string(data), nil })
	if err != nil {
		t.Fatal(err)
	}
	defer u.Close()
	anything := func(string) bool { return true }
	if _, err := u.Get(t.Context(), anything); err == nil {
		t.Fatal("fetched without a CA")
	}
	if err := os.WriteFile(ca, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw}), 0o600); err != nil {
		t.Fatal(err)
	}
	if got, err := u.Get(t.Context(), anything); got != "keys" {
		t.Errorf("got %q, %v", got, err)
	}
}
