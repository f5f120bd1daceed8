package config

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"go.yaml.in/yaml/v3"
)

// prefixes start the name of every variable that overrides a setting, in any case:
// MESH_LEADERSHIP__TLS__CERT is mesh.leadership.tls.cert.
var prefixes = []string{"MESH_LEADERSHIP__", "MESH_GOSSIP__"}

// environment reads what concerns us of environ, NAME=value each, into the settings under mesh.
func (r *reader) environment(environ []string, mesh reflect.Value) {
	for _, pair := range slices.Sorted(slices.Values(environ)) {
		name, value, _ := strings.Cut(pair, "=")
		if slices.ContainsFunc(prefixes, func(p string) bool { return len(name) >= len(p) && strings.EqualFold(name[:len(p)], p) }) {
			r.variable = name
			r.override(value, mesh)
		}
	}
	r.variable = ""
}

// override follows the variable's name from setting to setting and writes the value there.
func (r *reader) override(value string, v reflect.Value) {
	key := "mesh"
	for _, part := range strings.Split(r.variable[len("MESH_"):], "__") {
		known := map[string]reflect.Value{}
		if v.Kind() == reflect.Struct {
			known = fields(v)
		}
		names := slices.Sorted(maps.Keys(known))
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, part) })
		if at < 0 {
			r.problem(0, "", "does not match any setting", suggest(part, known))
			return
		}
		key, v = key+"."+names[at], known[names[at]]
	}
	if other, twice := r.variables[key]; twice {
		r.problem(0, key, "is also set by "+other, "remove one of them")
		return
	}
	r.variables[key] = r.variable
	node := &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!str", Value: value}
	if k := v.Kind(); k == reflect.Slice || k == reflect.Map || k == reflect.Struct {
		var document yaml.Node
		if yaml.Unmarshal([]byte(value), &document) != nil || len(document.Content) == 0 {
			r.problem(0, key, "invalid YAML", "use "+describe(v.Type())+" on one line, such as [a, b] or {a: b}")
			return
		}
		node = document.Content[0]
	}
	r.value(node, v, key)
}
