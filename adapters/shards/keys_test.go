package shards

import (
	"encoding/json"
	"os"
	"testing"
)

// The tests of the Python and Node.js packages hold the manual's recipes to the same file.
func TestKeysHaveTheShardsOfTheRecipes(t *testing.T) {
	text, err := os.ReadFile("testdata/keys.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct {
		Key   string `json:"key"`
		Count int    `json:"count"`
		Scope string `json:"scope"`
	}
	if err := json.Unmarshal(text, &cases); err != nil || len(cases) == 0 {
		t.Fatalf("read %d keys: %v", len(cases), err)
	}
	for _, c := range cases {
		set := &Set{name: "orders", count: c.Count}
		if got := set.Scope(set.Of(c.Key)); got != c.Scope {
			t.Errorf("with %d shards, %q belongs to %s, want %s", c.Count, c.Key, got, c.Scope)
		}
	}
}
