package s3

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

// The names of this test must not be sent to a proxy. net/http reads the setting once, so t.Setenv would be too late.
func init() { _ = os.Setenv("NO_PROXY", "*") }

func TestConnectsWhileTheNameServerIsSilent(t *testing.T) {
	storage, name := &fakeStorage{objects: map[string]fakeObject{}}, resolvetest.New(t)
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body) // the client would notice a short one
		storage.answer(w, r, body)
	}))
	defer server.Close()
	trust := server.Client().Transport.(*http.Transport).TLSClientConfig.Clone()
	trust.ServerName = "127.0.0.1"
	o := Options{
		Endpoint: name.In(server.URL), TLS: trust, Region: "here", Bucket: "bucket", Prefix: "/log/", AccessKey: "key", SecretKey: "secret", ClusterID: "c",
	}
	name.CheckConnect(t, func(ctx context.Context) error {
		log, err := Open(ctx, o)
		if err != nil {
			return err
		}
		return log.Close()
	})
}
