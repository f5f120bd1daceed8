package strict

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Dialect says what one kind of file accepts. Key, Set and MaxProblems are required.
type Dialect struct {
	// Key returns the key of an exported field, or "" if a file cannot set that field.
	Key func(reflect.StructField) string
	// Set stores a scalar that is not null in v, which may have any type. Its error must include the remedy.
	Set func(n *Node, v reflect.Value) error
	// Name, if set, describes the values of a type for [Dialect.Describe]. It returns "" for the usual description.
	Name func(reflect.Type) string
	// Near, if set, returns the known keys that an unknown one may stand for. By default they differ by one letter.
	Near func(key string, known []string) []string
	// Visit, if set, is called with the path and line of each value before it is decoded.
	Visit func(path string, line int)

	IgnoreCase    bool // keys match in any case
	IgnoreUnknown bool // an unknown key is ignored, unless it is a misspelling of a missing one
	AllowNull     bool // null is the same as an omitted key
	AllowAliases  bool // YAML anchors and aliases are followed; set MaxValues as well

	MaxProblems int // decoding stops at this many problems
	MaxValues   int // the most values that are decoded; 0: no limit
	MaxKeyBytes int // the longest key; 0: no limit
}

// Ignored is the type of a field that may hold anything, and is not read.
type Ignored struct{}

// Fields returns the fields of a struct that a file can set, by their keys.
func (d *Dialect) Fields(v reflect.Value) map[string]reflect.Value {
	all := make(map[string]reflect.Value, v.NumField())
	for field, value := range v.Fields() {
		if key := d.Key(field); key != "" && field.IsExported() {
			all[key] = value
		}
	}
	return all
}

// Describe says in words which values a type takes.
func (d *Dialect) Describe(t reflect.Type) string {
	if d.Name != nil {
		if name := d.Name(t); name != "" {
			return name
		}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return d.Describe(t.Elem())
	case reflect.Slice:
		return "a list, each item " + d.Describe(t.Elem())
	case reflect.Map:
		return "a mapping of names to " + d.Describe(t.Elem())
	case reflect.Struct:
		return "a mapping with keys such as " + strings.Join(slices.Sorted(maps.Keys(d.Fields(reflect.New(t).Elem()))), ", ")
	case reflect.Bool:
		return "true or false"
	case reflect.String:
		return "text"
	}
	return "a whole number that fits " + t.Kind().String()
}

// Invalid returns the error for a scalar that does not fit a type.
func (d *Dialect) Invalid(n *Node, t reflect.Type) error {
	return fmt.Errorf("invalid value %.40q; want %s", n.Text, d.Describe(t))
}

// Suggest returns the remedy for an unknown key.
func (d *Dialect) Suggest(key string, known map[string]reflect.Value) string {
	names := slices.Sorted(maps.Keys(known))
	if near := d.near(key, names); len(near) > 0 {
		return "did you mean " + strings.Join(near, " or ") + "?"
	}
	return "remove it, or use one of: " + strings.Join(names, ", ")
}

func (d *Dialect) near(key string, known []string) []string {
	switch {
	case key == "":
		return nil
	case d.Near != nil:
		return d.Near(key, known)
	}
	return slices.DeleteFunc(slices.Clone(known), func(name string) bool { return !misspells(key, name) })
}

// misspells reports whether key differs from name by one added, missing, wrong or swapped letter. Names of fewer than
// four letters are that close to too many other words.
func misspells(key, name string) bool {
	if len(name) < 4 {
		return false
	}
	a, b := strings.ToLower(key), strings.ToLower(name)
	for a != "" && b != "" && a[0] == b[0] {
		a, b = a[1:], b[1:]
	}
	for a != "" && b != "" && a[len(a)-1] == b[len(b)-1] {
		a, b = a[:len(a)-1], b[:len(b)-1]
	}
	return len(a) <= 1 && len(b) <= 1 || len(a) == 2 && len(b) == 2 && a[0] == b[1] && a[1] == b[0]
}
