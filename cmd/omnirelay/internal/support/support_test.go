package support

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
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
			fmt.Fprintf(w, `{"records": [{"why": %q}]}`, r.URL.Path)
		}
	}, "a")
	if !strings.Contains(files["nodes/a/audit.json"], `"/control/audit"`) ||
		!strings.Contains(files[MissingFile], "/debug/settings answered 403 Forbidden: needs the role mesh.admin") {
		t.Errorf("the bundle has %q", files)
	}
}

func TestANodeControlsNeitherPathsNorSize(t *testing.T) {
	names := []string{"../../etc", "..", "", "a", "a", "a-2", strings.Repeat("x", 1000)}
	statuses := 0
	for name := range collect(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") }, names...) {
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

func TestTheErrorsOfRunsAreOmitted(t *testing.T) {
	const secret = "hunter2"
	failed := core.Details{Process: "web-1", Run: core.RunDetails{Key: "v1", Attempt: 1, Result: core.RunFailed, Error: "login as " + secret + " label=" + secret}}
	status := wire.JSON(&controlpb.ReadStatusResponse{
		JobProblems: []*controlpb.JobProblem{{Scope: "billing", Error: secret}},
		Findings:    []*controlpb.Finding{{Code: string(health.BackupFailed), What: secret}, {Code: string(health.BackupOverdue), What: "kept"}},
	})
	audit := wire.JSON(&controlpb.ReadAuditResponse{Records: []*controlpb.AuditRecord{
		wire.AuditRecordProto(&core.Record{Kind: uint32(core.EventSteppedDown), Subject: failed.String()}),
		wire.AuditRecordProto(&core.Record{Kind: uint32(core.EventJobChanged), Reason: core.ReasonLateResult, Subject: failed.String()}),
	}})
	for name, c := range map[string]struct {
		edit func([]byte) []byte
		want map[string]string
	}{
		"this release": {bytes.Clone, map[string]string{"nodes/a/status.json": `"what":"kept"`, "nodes/a/audit.json": "process=web-1 key=v1 attempt=1"}},
		"an unknown field": {
			func(b []byte) []byte { return append([]byte(`{"newer": "`+secret+`",`), b[1:]...) },
			map[string]string{"nodes/a/status.json": `"billing"`, "nodes/a/audit.json": `"error":"` + omitted},
		},
		"a damaged answer": {func(b []byte) []byte { return append(b, secret...) }, map[string]string{MissingFile: "audit.json: the answer is unreadable"}},
	} {
		files := collect(t, func(w http.ResponseWriter, r *http.Request) {
			if answer := map[string][]byte{"/control/status": status, "/debug/audit": audit}[r.URL.Path]; answer != nil {
				_, _ = w.Write(c.edit(bytes.Clone(answer)))
			}
		}, "a")
		for file, content := range files {
			if strings.Contains(content, secret) || !strings.Contains(content, c.want[file]) {
				t.Errorf("%s: %s has %s", name, file, content)
			}
			delete(c.want, file)
		}
		if len(c.want) > 0 {
			t.Errorf("%s: the bundle lacks %v", name, c.want)
		}
	}
}

func TestAHungReadIsAbandoned(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	if _, err := within(ctx, func() (int, error) { cancel(); <-t.Context().Done(); return 0, nil }); !errors.Is(err, context.Canceled) {
		t.Errorf("got %v", err)
	}
}
