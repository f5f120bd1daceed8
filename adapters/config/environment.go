package config

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"unicode"

	"github.com/omnirelay/leadership/internal/text/lazy"
	"github.com/omnirelay/leadership/internal/text/strict"
	"github.com/omnirelay/leadership/internal/text/strict/strictyaml"
)

// prefixes start the name of every variable that overrides a setting, in any case:
// MESH_LEADERSHIP__TLS__CERT is mesh.leadership.tls.cert.
var prefixes = []string{"MESH_LEADERSHIP__", "MESH_GOSSIP__"}

// environment reads what concerns us of environ, NAME=value each, into the settings under mesh.
func (r *reader) environment(environ []string, mesh reflect.Value) {
	var others []string
	// In this order, the variable for a setting overrides the variable for the block around it.
	byName := func(a, b string) int {
		return cmp.Or(strings.Compare(strings.ToUpper(a), strings.ToUpper(b)), strings.Compare(a, b))
	}
	for _, pair := range slices.SortedFunc(slices.Values(environ), byName) {
		name, value, _ := strings.Cut(pair, "=")
		if slices.ContainsFunc(prefixes, func(p string) bool { return len(name) >= len(p) && strings.EqualFold(name[:len(p)], p) }) {
			r.variable = name
			r.override(value, mesh)
		} else if l := letters(name); strings.HasPrefix(l, "MESHLEADERSHIP") || strings.HasPrefix(l, "MESHGOSSIP") {
			others = append(others, name)
		}
	}
	for _, r.variable = range others {
		r.stray(mesh.Type())
	}
	r.variable = ""
}

// serviceLink matches the variables that Kubernetes sets for a Service whose name starts with mesh-leadership.
var serviceLink = lazy.Regexp(`^[A-Z0-9_]+_(SERVICE_HOST|SERVICE_PORT(_[A-Z0-9_]+)?|PORT(_\d+_[A-Z_]+)?)$`)

// stray reports a variable that starts like ours but has other separators. It is refused if it spells a setting that
// the environment does not set otherwise. Any other variable may belong to a script, and only causes a warning.
func (r *reader) stray(mesh reflect.Type) {
	key := spelled(mesh, "mesh", letters(r.variable))
	switch right := variableOf(key); {
	case key != "" && above(r.variables, key) == "":
		r.problem(0, key, fmt.Sprintf("%+q is not the name of its variable", r.variable), "rename it to "+right+", or remove it")
	case !serviceLink().MatchString(r.variable):
		r.warnings = append(r.warnings, Problem{Env: r.variable, What: "is ignored",
			Want: "the variables for settings start with " + strings.Join(prefixes, " or ") + ", with two underscores"})
	}
}

// spelled returns the key of the setting inside t that has the given letters, or "".
func spelled(t reflect.Type, key, want string) string {
	if t.Kind() != reflect.Struct {
		return ""
	}
	for field := range t.Fields() {
		name := field.Tag.Get("yaml")
		inner := key + "." + name
		if name == "" || !strings.HasPrefix(want, letters(inner)) {
			continue
		}
		if letters(inner) == want && key != "mesh" {
			return inner
		}
		if found := spelled(field.Type, inner, want); found != "" {
			return found
		}
	}
	return ""
}

// letters returns the letters and digits of a name, in upper case.
func letters(name string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsLetter(r) || unicode.IsDigit(r) {
			return unicode.ToUpper(r)
		}
		return -1
	}, name)
}

func variableOf(key string) string {
	return "MESH_" + strings.ToUpper(strings.ReplaceAll(strings.TrimPrefix(key, "mesh."), ".", "__"))
}

// override follows the variable's name from setting to setting and writes the value there.
func (r *reader) override(value string, v reflect.Value) {
	key := "mesh"
	for _, part := range strings.Split(r.variable[len("MESH_"):], "__") {
		known := map[string]reflect.Value{}
		if v.Kind() == reflect.Struct {
			known = dialect().Fields(v)
		}
		names := slices.Sorted(maps.Keys(known))
		at := slices.IndexFunc(names, func(name string) bool { return strings.EqualFold(name, part) })
		if at < 0 {
			r.problem(0, "", "does not match any setting", dialect().Suggest(part, known))
			return
		}
		key, v = key+"."+names[at], known[names[at]]
	}
	if other, twice := r.variables[key]; twice {
		r.problem(0, key, "is also set by "+other, "remove one of them")
		return
	}
	r.variables[key] = r.variable
	node := &strict.Node{Kind: strict.Scalar, Tag: strict.TagString, Text: value}
	if k := v.Kind(); k == reflect.Slice || k == reflect.Map || k == reflect.Struct {
		node, _ = strictyaml.Parse([]byte(value), clip) // the parser's remedies are for files
		if node == nil {
			r.problem(0, key, "invalid YAML", "use "+dialect().Describe(v.Type())+" on one line, such as [a, b] or {a: b}")
			return
		}
	}
	r.value(node, v, key)
}
