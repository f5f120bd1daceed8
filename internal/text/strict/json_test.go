package strict

import (
	"encoding/json"
	"reflect"
	"strings"
	"testing"
)

// Whatever JSON accepts, it reads as encoding/json does.
func TestJSONShowsAnInvisibleCharacter(t *testing.T) {
	for text, want := range map[string]string{
		"{\"é\": 1,\n\u00a0\"b\": 2}": `line 2 contains "\u00a0"`,
		"{“a”: 1}":                    `line 1 contains "\u201c"`,
	} {
		if _, problem := ParseJSON([]byte(text), 2); problem == nil || !strings.Contains(problem.String(), want) {
			t.Errorf("%q: got %v, want %s", text, problem, want)
		}
	}
}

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
