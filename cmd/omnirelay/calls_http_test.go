//go:build unix

package main_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/docs"
	"github.com/omnirelay/leadership/internal/server/leaseapi"
)

// pagePaths returns what the scripts of the live page read.
func pagePaths(testing.TB) (paths []string) {
	request := regexp.MustCompile("(?:\\bget\\(|allPages\\(get, |new EventSource\\()['`]((?:control/|\\w+\\.json)[^'`]*)")
	for _, script := range must(filepath.Glob("../../internal/server/page/*.js")) {
		for _, found := range request.FindAllSubmatch(must(os.ReadFile(script)), -1) {
			paths = append(paths, string(found[1]))
		}
	}
	return paths
}

// httpRoutes returns the routes of openapi.json that are not methods of the schema, and those for Kubernetes Leases.
func httpRoutes(tb testing.TB) (routes []string) {
	var description struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(docs.OpenAPI, &description); err != nil {
		tb.Fatal(err)
	}
	variable, ofMethods := regexp.MustCompile(`\{\w+\}`), map[string]bool{}
	for _, m := range methods() {
		rule := proto.GetExtension(m.Options(), annotations.E_Http).(*annotations.HttpRule)
		ofMethods[variable.ReplaceAllString(rule.GetGet()+rule.GetPost(), "")] = true
	}
	for path, verbs := range description.Paths {
		for verb := range verbs {
			if !ofMethods[variable.ReplaceAllString(path, "")] {
				routes = append(routes, strings.ToUpper(verb)+" "+path)
			}
		}
	}
	for path, verbs := range leaseapi.Routes() {
		for _, verb := range verbs {
			if strings.Contains(path, "/leases") && !strings.Contains(path, "/watch/") { // the others are constant, or deprecated aliases
				routes = append(routes, verb+" "+strings.TrimPrefix(path, leaseGroup))
			}
		}
	}
	return routes
}

// send makes a request, and passes the body of a successful answer to read.
func (w *world) send(verb, path, body string, read func(io.Reader) error) error {
	r := must(http.NewRequestWithContext(w.Context(), verb, w.web.URL+path, strings.NewReader(body)))
	if r.Header.Set("Content-Type", "application/json"); verb == http.MethodPatch {
		r.Header.Set("Content-Type", "application/merge-patch+json")
	}
	answer, err := w.web.Client().Do(r)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	if answer.StatusCode >= http.StatusMultipleChoices {
		return fmt.Errorf("%s: %s", answer.Status, must(io.ReadAll(answer.Body)))
	}
	return read(answer.Body)
}

func discard(r io.Reader) error {
	_, err := io.Copy(io.Discard, r)
	return err
}

// pageRead makes a request of the page. With allPages it follows the list to its end.
func pageRead(path, query string, allPages bool) call {
	return call{name: path, variant: query, prepare: func(w *world) func() error {
		query := strings.NewReplacer("MEMBER", w.first.member, "SINCE", time.Now().Add(-5*time.Minute).UTC().Format(time.RFC3339)).Replace(query)
		values := must(url.ParseQuery(query))
		return func() (err error) {
			for more := true; more && err == nil; {
				err = w.send(http.MethodGet, "/"+path+"?"+values.Encode(), "", func(r io.Reader) error {
					text, err := io.ReadAll(r)
					_, next, found := bytes.Cut(text, []byte(`"next":`)) // decoding everything is the browser's work
					if more = found && allPages; more {
						values.Set("after", string(bytes.SplitN(next, []byte(`"`), 3)[1]))
					}
					return err
				})
			}
			return err
		}
	}}
}

func pageCalls() []call {
	return []call{
		pageRead("verdict.json", "", false),
		pageRead("control/status", "", false),
		pageRead("control/peers", "", true),
		pageRead("control/processes", "", true),
		pageRead("control/scopes", "pageSize=1000", true).of("copies"),
		pageRead("control/leaders", "scope="+firstShard, false),
		pageRead("control/explain", "scope="+firstShard, false),
		pageRead("control/jobs", "pageSize=200", false),
		pageRead("control/jobs", "scope="+firstJob, false),
		pageRead("control/audit", "limit=1", false),
		pageRead("control/audit", "limit=1000&since=SINCE", false),
		pageRead("control/audit", "limit=50&memberId=MEMBER", false),
		pageRead("control/audit", "limit=8&runResults=succeeded&scope="+firstJob, false),
		{name: "control/events/leadership", shape: "copies", prepare: func(w *world) func() error {
			return func() error { return w.send(http.MethodGet, "/control/events/leadership", "", readSnapshot) }
		}},
	}
}

func readSnapshot(r io.Reader) error {
	for lines := bufio.NewReader(r); ; {
		if line, err := lines.ReadSlice('\n'); err != nil || bytes.Contains(line, []byte(core.ReasonSnapshotEnd)) {
			return err
		}
	}
}

func httpCalls() (all []call) {
	for _, path := range []string{"/control/held", "/control/openapi.json", "/healthz", "/readyz", "/metrics"} {
		all = append(all, call{name: "GET " + path, prepare: func(w *world) func() error {
			return func() error { return w.send(http.MethodGet, path, "", discard) }
		}})
	}
	const leases, lease = "/namespaces/{namespace}/leases", "/namespaces/{namespace}/leases/{name}"
	return append(all,
		call{name: "GET /control/keys", untimed: "returns the node's public keys, and does not read the registry"},
		call{name: "GET /control/events/leadership", untimed: "is timed as a request of the page"},
		leaseCall(http.MethodGet, "/leases"), leaseCall(http.MethodGet, leases), leaseCall(http.MethodPost, leases), leaseCall(http.MethodDelete, leases),
		leaseCall(http.MethodGet, lease), leaseCall(http.MethodPut, lease), leaseCall(http.MethodPatch, lease), leaseCall(http.MethodDelete, lease))
}

const leaseGroup = "/apis/coordination.k8s.io/v1"

// leaseCall makes a request to a namespace that has one Lease.
func leaseCall(verb, pattern string) call {
	return call{name: verb + " " + pattern, only: nodesMode, prepare: func(w *world) func() error {
		namespace, body := newName(), ""
		err := w.send(http.MethodPost, leaseGroup+"/namespaces/"+namespace+"/leases", `{"metadata":{"name":"one"}}`, func(r io.Reader) error {
			if verb == http.MethodPut {
				body = strings.Replace(string(must(io.ReadAll(r))), `"name":"one"`, `"name":"one","labels":{"a":"b"}`, 1)
			}
			return nil
		})
		switch {
		case err != nil:
			w.Fatal(err)
		case verb == http.MethodPost:
			body = `{"metadata":{"name":"two"}}`
		case verb == http.MethodPatch:
			body = `{"metadata":{"labels":{"a":"b"}}}`
		}
		path := leaseGroup + strings.NewReplacer("{namespace}", namespace, "{name}", "one").Replace(pattern)
		return func() error { return w.send(verb, path, body, discard) }
	}}
}
