package strict

import (
	"encoding/json"
	"reflect"
	"testing"
)

// Whatever JSON accepts, it reads as encoding/json does.
func FuzzJSON(f *testing.F) {
	type item struct {
		Name string `json:"name"`
		Size int    `json:"size,omitempty"`
	}
	type file struct {
		Items []item           `json:"items"`
		Named map[string]*item `json:"named"`
	}
	f.Add([]byte(`{"items": [{"name": "a", "other": [1e999, {}]}, null], "named": {"a": null, "b": {"SIZE": 1}}}`))
	f.Add([]byte(`{"itmes": [], "named": null, "named": {}}`))
	f.Add([]byte(`{"items": [{"size": 1.0}, {"size": "1"}, {"name": 1}]} x`))
	f.Fuzz(func(t *testing.T, text []byte) {
		var got, want file
		if JSON(text, &got) == nil && (json.Unmarshal(text, &want) != nil || !reflect.DeepEqual(got, want)) {
			t.Errorf("got %+v, want %+v", got, want)
		}
	})
}
