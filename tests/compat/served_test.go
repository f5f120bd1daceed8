//go:build compat

package compat_test

import (
	"encoding/json"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

// TestWhatNodesServe compares running nodes: their metrics, their routes and the fields of their JSON answers.
// The nodes use gossip, and they run once on raft and once on an external store, because each adds metrics.
func TestWhatNodesServe(t *testing.T) {
	t.Parallel()
	nodes := map[*source][]*cluster{}
	for _, s := range []*source{today, released} {
		for _, store := range []string{"", startStore(t, storeserver.Redis)} {
			c := newCluster(t, 1, localcluster.Settings{Gossip: true, Leadership: longLeases + store})
			c.start(s)
			nodes[s] = append(nodes[s], c)
		}
	}
	api := openAPIOf(t, released)
	metrics, fields := map[*source][]string{}, map[*source][]string{}
	for s, clusters := range nodes {
		for _, c := range clusters {
			metrics[s] = append(metrics[s], metricsOf(string(c.get("/metrics")))...)
		}
		for _, path := range jsonPaths(api) {
			var answer any
			must(t, json.Unmarshal(clusters[0].get(path), &answer))
			fields[s] = append(fields[s], fieldsOf("GET "+path+" $", answer)...)
		}
	}
	wantKept(t, "metrics", metrics[released], metrics[today])
	wantKept(t, "JSON fields", fields[released], fields[today])
	for route := range api.routes() {
		if !nodes[today][0].serves(route) {
			t.Errorf("%s of release %s is not served", route, released.name)
		}
	}
	if nodes[today][0].serves("GET /control/nothing") || nodes[today][0].serves("DELETE /control/leaders") {
		t.Error("the check of routes accepts routes that do not exist")
	}
}

var pathVariable = regexp.MustCompile(`\{\w+\}`)

// serves reports whether the node has a route. It causes no change: it reads the Allow header of a refused method.
func (c *cluster) serves(route string) bool {
	c.t.Helper()
	method, path, _ := strings.Cut(route, " ")
	path = pathVariable.ReplaceAllString(strings.TrimSuffix(path, "{$}"), "1")
	answer, err := c.Nodes[0].Ask(http.MethodOptions, path, nil, nil)
	must(c.t, err)
	return slices.Contains(strings.Split(answer.Header.Get("Allow"), ", "), method)
}

var requiredQuery = map[string]string{
	"/control/explain": "?scope=global-control",
	"/control/shards":  "?name=orders",
	"/control/waiting": "?scope=global-control",
}

// jsonPaths returns the paths that answer a GET request with JSON about the cluster.
func jsonPaths(api openAPI) (paths []string) {
	for route, operation := range api.routes() {
		path, get := strings.CutPrefix(route, "GET ")
		// The keys are served only by nodes that sign tokens. TestOpenAPI compares their fields.
		if get && operation.Responses["200"].Content["application/json"] != nil && path != "/control/openapi.json" && path != "/control/keys" {
			paths = append(paths, path+requiredQuery[path])
		}
	}
	return paths
}

// fieldsOf returns the path and type of every value in a JSON document.
func fieldsOf(at string, value any) (fields []string) {
	switch value := value.(type) {
	case object:
		for name, field := range value {
			fields = append(fields, fieldsOf(at+"."+name, field)...)
		}
	case []any:
		for _, item := range value {
			fields = append(fields, fieldsOf(at+"[]", item)...)
		}
	}
	return append(fields, fmt.Sprintf("%s: %T", at, value))
}

var (
	metricType   = regexp.MustCompile(`(?m)^# TYPE (mesh_\w+ \w+)$`)
	metricSeries = regexp.MustCompile(`(?m)^(mesh_\w+)\{(.*)\} `)
	metricLabel  = regexp.MustCompile(`(\w+)="(?:[^"\\]|\\.)*"`)
)

// metricsOf returns the names, types and label names in a scrape, without those of the Prometheus library.
func metricsOf(scrape string) (all []string) {
	for _, family := range metricType.FindAllStringSubmatch(scrape, -1) {
		all = append(all, family[1])
	}
	for _, series := range metricSeries.FindAllStringSubmatch(scrape, -1) {
		for _, label := range metricLabel.FindAllStringSubmatch(series[2], -1) {
			all = append(all, series[1]+"{"+label[1]+"}")
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func TestMetricCheckFindsBreaks(t *testing.T) {
	before := "# TYPE mesh_a counter\nmesh_a{api=\"x\",code=\"y\"} 1\n# TYPE mesh_b gauge\nmesh_b 1\n# TYPE mesh_c gauge\nmesh_c 1\n"
	now := "# TYPE mesh_a counter\nmesh_a{api=\"x\",status=\"y\"} 1\n# TYPE mesh_b counter\nmesh_b 1\n"
	wantLines(t, missing(metricsOf(before), metricsOf(now)), "mesh_a{code}", "mesh_b gauge", "mesh_c gauge")
}
