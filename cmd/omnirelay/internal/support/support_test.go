package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// unpack returns the files of a bundle's archive.
func unpack(t *testing.T, b *Bundle) map[string]string {
	t.Helper()
	var archive bytes.Buffer
	if err := b.Write(&archive); err != nil {
		t.Fatal(err)
	}
	unzipped, err := gzip.NewReader(&archive)
	if err != nil {
		t.Fatal(err)
	}
	files := map[string]string{}
	for r := tar.NewReader(unzipped); ; {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return files
		}
		content, cut := io.ReadAll(r)
		if err = errors.Join(err, cut); err != nil {
			t.Fatal(err)
		}
		files[strings.TrimPrefix(header.Name, topDirectory)] = string(content)
	}
}

// fakeNode answers in memory, so that tests can use virtual time.
type fakeNode func(w http.ResponseWriter, r *http.Request)

func (f fakeNode) RoundTrip(r *http.Request) (*http.Response, error) {
	w := httptest.NewRecorder()
	if f(w, r); r.Context().Err() != nil {
		return nil, r.Context().Err()
	}
	return w.Result(), nil
}

func collect(t *testing.T, node fakeNode, names ...string) map[string]string {
	t.Helper()
	b := New()
	for _, name := range names {
		Fetcher{Client: &http.Client{Transport: node}, Timeout: time.Second, CPUSeconds: 5}.AddNode(t.Context(), b, name, "https://node")
	}
	return unpack(t, b)
}

func TestAStuckNodeGivesItsProfiles(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		files := collect(t, func(w http.ResponseWriter, r *http.Request) {
			switch path := r.URL.Path; {
			case path == "/debug/pprof/profile":
				time.Sleep(5 * time.Second)
			case path != "/healthz" && !strings.HasPrefix(path, "/debug/pprof/"):
				<-r.Context().Done()
			}
			_, _ = io.WriteString(w, "answer")
		}, "a")
		for _, name := range []string{"goroutines.txt", "heap.pprof", "cpu.pprof"} {
			if files["nodes/a/"+name] != "answer" {
				t.Errorf("%s is missing: %s", name, files[MissingFile])
			}
		}
		if took := time.Since(start); took != 5*time.Second || strings.Count(files[MissingFile], "deadline exceeded") != len(reads) {
			t.Errorf("after %v, these parts are missing:\n%s", took, files[MissingFile])
		}
	})
}

func TestACallerThatIsNoAdministratorGetsTheOtherParts(t *testing.T) {
	files := collect(t, func(w http.ResponseWriter, r *http.Request) {
		if strings.HasPrefix(r.URL.Path, "/debug/") {
			http.Error(w, `{"detail":"needs the role mesh.admin"}`, http.StatusForbidden)
		} else {
			_, _ = io.WriteString(w, r.URL.Path)
		}
	}, "a")
	if files["nodes/a/audit.json"] != "/control/audit" ||
		!strings.Contains(files[MissingFile], "/debug/settings answered 403 Forbidden: needs the role mesh.admin") {
		t.Errorf("the bundle has %q", files)
	}
}

func TestANodeControlsNeitherPathsNorSize(t *testing.T) {
	names := []string{"../../etc", "..", "", "a", "a", "a-2", strings.Repeat("x", 1000)}
	statuses := 0
	for name := range collect(t, func(http.ResponseWriter, *http.Request) {}, names...) {
		if name != MissingFile && (filepath.ToSlash(filepath.Clean(name)) != name || strings.Count(name, "/") != 2 || len(name) > 100) {
			t.Errorf("the archive has %q", name)
		}
		if strings.HasSuffix(name, "/status.json") {
			statuses++
		}
	}
	if statuses != len(names) {
		t.Errorf("%d nodes share %d directories", len(names), statuses)
	}
	if _, err := readPart(bytes.NewReader(make([]byte, maxPartBytes+1))); err == nil {
		t.Error("an oversized part was read")
	}
}

func TestErrorsQuoteNoSecret(t *testing.T) {
	const secret = "hunter2"
	b, path := New(), filepath.Join(t.TempDir(), "leaderd.yaml")
	const text = "mesh:\n  leadership:\n    registry: {store: redis, redis: {db: " + secret + "}}\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	Local{Timeout: time.Hour}.AddNode(t.Context(), b, path)
	b.Add("nodes/", nil, errors.New("cannot reach https://user:"+secret+"@proxy/"))
	missing := unpack(t, b)[MissingFile]
	if strings.Contains(missing, secret) || !strings.Contains(missing, "line 3") || !strings.Contains(missing, "@proxy") {
		t.Errorf("%s has:\n%s", MissingFile, missing)
	}
}

func TestAHungReadIsAbandoned(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if _, err := within(ctx, func() (int, error) { cancel(); <-t.Context().Done(); return 0, nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
