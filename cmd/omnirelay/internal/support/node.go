package support

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/omnirelay/leadership/wire"
)

// part is a file in a node's directory.
type part struct {
	name string
	// paths are tried in order until one answers.
	paths []string
	// refusalCounts keeps the body of a refusal too, because it is the information.
	refusalCounts bool
	// extra is the time that the node needs beyond the usual timeout.
	extra time.Duration
	// rewrite removes from the answer what the archive must not hold. It may be nil.
	rewrite func([]byte) ([]byte, error)
}

// reads may wait for the node's main loop, which may be stuck. They are therefore requested in parallel.
var reads = []part{
	{name: "status.json", paths: []string{"/control/status"}, rewrite: rewriting(OmitErrors)},
	{name: "ready.json", paths: []string{"/readyz"}, refusalCounts: true},
	{name: "settings.json", paths: []string{"/debug/settings"}},
	{name: "metrics.txt", paths: []string{"/metrics"}},
	{name: "held.json", paths: []string{"/control/held"}},
	{name: "scopes.json", paths: []string{"/control/scopes?pageSize=1000"}},
	{name: "sessions.json", paths: []string{"/control/sessions?pageSize=1000"}},
	// The first route needs no majority. The second needs no administrator.
	{name: "audit.json", paths: []string{"/debug/audit", "/control/audit?limit=1000"}, rewrite: rewriting(omitErrorsOfRecords)},
}

// snapshots are requested one after another, because a node takes one at a time.
var snapshots = []part{
	{name: "goroutines.txt", paths: []string{"/debug/pprof/goroutine?debug=1"}},
	{name: "heap.pprof", paths: []string{"/debug/pprof/heap"}},
}

// Fetcher reads from the HTTP listeners of running nodes.
type Fetcher struct {
	Client *http.Client
	// Timeout bounds each request.
	Timeout time.Duration
	// CPUSeconds is the length of the CPU profile. 0 leaves that profile out.
	CPUSeconds int
}

// AddNode adds the parts that the node at baseURL serves.
func (f Fetcher) AddNode(ctx context.Context, b *Bundle, name, baseURL string) {
	directory := b.directory("nodes", name)
	if baseURL == "" {
		b.Add(directory, nil, errors.New("its HTTP address is unknown; set http for this node in the cluster file, or pass --url"))
		return
	}
	// A node that is down gets one line instead of one for each part. The probe needs nothing but a running process.
	if _, err := f.fetch(ctx, baseURL, part{paths: []string{"/healthz"}, refusalCounts: true}); err != nil {
		b.Add(directory, nil, err)
		return
	}
	var all sync.WaitGroup
	add := func(parts ...part) {
		all.Go(func() {
			for _, p := range parts {
				content, err := f.fetch(ctx, baseURL, p)
				if err == nil && p.rewrite != nil {
					content, err = p.rewrite(content)
				}
				b.Add(directory+p.name, content, err)
			}
		})
	}
	for _, p := range reads {
		add(p)
	}
	add(snapshots...)
	if f.CPUSeconds > 0 {
		path := fmt.Sprint("/debug/pprof/profile?seconds=", f.CPUSeconds)
		add(part{name: "cpu.pprof", paths: []string{path}, extra: time.Duration(f.CPUSeconds) * time.Second})
	}
	all.Wait()
}

func (f Fetcher) fetch(ctx context.Context, baseURL string, p part) (content []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, f.Timeout+p.extra)
	defer cancel()
	for _, path := range p.paths {
		var status int
		if content, status, err = f.get(ctx, baseURL+path); err != nil || status == http.StatusOK || p.refusalCounts {
			return content, err
		}
		var problem wire.Problem
		_ = json.Unmarshal(content, &problem) // the answer of a proxy has no detail
		err = fmt.Errorf("%s answered %d %s: %.300s", path, status, http.StatusText(status), problem.Detail)
	}
	return nil, err
}

func (f Fetcher) get(ctx context.Context, url string) (content []byte, status int, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return nil, 0, err
	}
	response, err := f.Client.Do(request)
	if err != nil {
		return nil, 0, err
	}
	defer response.Body.Close()
	content, err = readPart(response.Body)
	return content, response.StatusCode, err
}
