package s3

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/minio/minio-go/v7/pkg/credentials"
)

// fakeRole is an instance metadata service that answers without a network. Its keys last for an hour.
type fakeRole struct {
	mu       sync.Mutex
	key      string // empty: it answers 503
	delay    time.Duration
	requests int
}

func (f *fakeRole) set(key string, delay time.Duration) (requests int) {
	f.mu.Lock()
	defer f.mu.Unlock()
	requests = f.requests
	f.key, f.delay, f.requests = key, delay, 0
	return requests
}

func (f *fakeRole) RoundTrip(r *http.Request) (*http.Response, error) {
	f.mu.Lock()
	key, delay := f.key, f.delay
	f.requests++
	f.mu.Unlock()
	select {
	case <-time.After(delay):
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	w := httptest.NewRecorder()
	switch {
	case key == "":
		w.WriteHeader(http.StatusServiceUnavailable)
	case strings.HasSuffix(r.URL.Path, "/role"):
		_ = json.NewEncoder(w).Encode(map[string]any{
			"Code": "Success", "AccessKeyId": key, "SecretAccessKey": "secret", "Expiration": time.Now().Add(time.Hour),
		})
	default: // the session token, and the list of roles
		_, _ = w.WriteString("role")
	}
	return w.Result(), nil
}

func TestRoleKeysOutliveAFailedRefresh(t *testing.T) {
	for _, entry := range os.Environ() {
		if name, _, _ := strings.Cut(entry, "="); strings.HasPrefix(name, "AWS_") {
			t.Setenv(name, "") // these select other endpoints
		}
	}
	const refreshDue = 50 * time.Minute // the library refreshes after four fifths of the keys' life
	start := func(t *testing.T) (*fakeRole, func(string) time.Duration) {
		role := &fakeRole{key: "first"}
		keys := offeredBy(t.Context(), &credentials.IAM{Endpoint: "http://127.0.0.1:1", Client: &http.Client{Transport: role}})
		want := func(key string) time.Duration {
			t.Helper()
			began := time.Now()
			if v, err := keys.GetWithContext(nil); v.AccessKeyID != key || errors.Is(err, errNoKeys) != (key == "") {
				t.Fatalf("have %q and %v, want %q", v.AccessKeyID, err, key)
			}
			return time.Since(began)
		}
		want("first")
		time.Sleep(refreshDue)
		return role, want
	}
	virtual(t, "the role fails and recovers", func(t *testing.T) {
		role, want := start(t)
		role.set("", 0)
		want("first")
		role.set("second", 0)
		want("first")
		if n := role.set("second", 0); n != 0 {
			t.Errorf("%d requests directly after a failure", n)
		}
		time.Sleep(refreshPause)
		want("second")
	})
	virtual(t, "the role fails until the keys expire", func(t *testing.T) {
		role, want := start(t)
		role.set("", 0)
		want("first")
		time.Sleep(time.Hour - refreshDue)
		want("")
		role.set("second", time.Second/4)
		want("second")
	})
	virtual(t, "the role is slow", func(t *testing.T) {
		role, want := start(t)
		role.set("second", time.Second/4)
		if took := want("first") + want("first"); took != refreshWithin {
			t.Errorf("two requests waited for %v", took)
		}
		time.Sleep(time.Second)
		want("second")
	})
}
