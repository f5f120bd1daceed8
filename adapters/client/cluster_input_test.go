package client_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
)

func TestAClusterFileTakesEffectOrIsRefusedByName(t *testing.T) {
	const node = `{"id": "a", "grpc": "a:1"}`
	for text, want := range map[string]string{
		"\uFEFF{\r\n\"nodes\": [" + node + "]}\r\n":                        "",
		`{"Nodes": [` + node + `], "note": 1, "note": 2, "x": {"a": 1}}`:   "",
		`{"nodes": [{"grpc": "a:1", "grpc2": "b:1", "ip": "c"}]}`:          "",
		`{"nodes": [` + node + `], "store": null, "clients": {"a": null}}`: "",
		"{\"nodes\": [" + node + ",\n{\"grcp\": \"b:1\"}]}":                `line 2: nodes[1].grcp: unknown key; did you mean grpc?`,
		`{"nodes": [` + node + `], "client": {}}`:                          `did you mean clients?`,
		`{"nodes": [` + node + `], "clients": {"read": {"crt": "c"}}}`:     `did you mean cert?`,
		"{\"nodes\": [],\n\"NODES\": [" + node + "]}":                      `line 2: nodes: is set twice, first on line 1`,
		`{"clients": {"read": {}, "read": {}}}`:                            `clients[read]: is set twice`,
		"{\n\"nodes\": [" + node + ",]\n}":                                 "line 2: invalid JSON: invalid character",
		"{\n\n\"ca\": 1}":                                                  `line 3: ca: invalid value "1"; want text`,
	} {
		path := filepath.Join(t.TempDir(), "cluster.json")
		if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		c, err := client.ReadCluster(path)
		if want == "" && (err != nil || c.Nodes[0].GRPC != "a:1") || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: got %+v, %v; want %q", text, c, err, want)
		}
	}
}
