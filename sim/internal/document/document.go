// Package document reads scenario files, in YAML or JSON, with package strict. It also writes structs as YAML. Keys are
// the names of exported fields, in any case, and durations are written like "1.5s".
package document

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/text/strict"
	"github.com/omnirelay/leadership/internal/text/strict/strictyaml"
)

const (
	// maxProblems is how many problems are reported.
	maxProblems = 20
	// maxValues bounds the work that YAML aliases can cause.
	maxValues = 100_000
	// maxDepth is how deeply JSON values may be nested.
	maxDepth = 32
)

// Ignored is the type of a field that may hold anything, and is not read.
type Ignored = strict.Ignored

// Document is a parsed file.
type Document struct {
	name     string
	json     bool
	root     *strict.Node
	lines    map[string]int // of the fields that were decoded, by path in lower case
	problems []error
}

// Parse parses data as JSON if name ends in .json, and otherwise as YAML. Errors start with the name.
func Parse(name string, data []byte) (*Document, error) {
	d := &Document{name: name, json: strings.HasSuffix(strings.ToLower(name), ".json"), lines: map[string]int{}}
	var problem *strict.Problem
	if d.json {
		d.root, problem = strict.ParseJSON(data, maxDepth)
	} else {
		d.root, problem = strictyaml.Parse(data, strict.Clip)
	}
	if d.root == nil {
		d.add(cmp.Or(problem, &strict.Problem{Line: 1, What: "the file is empty"}))
		return nil, d.Err()
	}
	return d, nil
}

// Has reports whether the document has a top-level key.
func (d *Document) Has(key string) bool { return valueOf(d.root, key) != nil }

// valueOf returns nil unless n is a mapping with that key.
func valueOf(n *strict.Node, key string) *strict.Node {
	for i := 0; n.Kind == strict.Mapping && i < len(n.Content); i += 2 {
		if strings.EqualFold(n.Content[i].Text, key) {
			return n.Content[i+1]
		}
	}
	return nil
}

// Sets reports whether [Document.Decode] found a field such as "network.loss".
func (d *Document) Sets(path string) bool { return d.lines[strings.ToLower(path)] != 0 }

// Decode stores the document in the struct that into points to. Fields that the document omits keep their values.
// Problems are returned by [Document.Err].
func (d *Document) Decode(into any) {
	dialect := &strict.Dialect{
		Key:   func(field reflect.StructField) string { return keyOf(field.Name) },
		Name:  nameOfType,
		Visit: func(path string, line int) { d.lines[strings.ToLower(path)] = line },

		AllowNull:  d.json, // programs write null in JSON for a field that is not set
		IgnoreCase: true, AllowAliases: true, MaxProblems: maxProblems, MaxValues: maxValues,
	}
	dialect.Set = func(n *strict.Node, v reflect.Value) error {
		if !d.setScalar(v, n) {
			return dialect.Invalid(n, v.Type())
		}
		return nil
	}
	for _, problem := range dialect.Decode(d.root, reflect.ValueOf(into).Elem(), "") {
		d.add(&problem)
	}
}

// Reject adds a problem with a field such as "faults[2].every". It is reported at the line of that field, or of the
// nearest enclosing field that the document has.
func (d *Document) Reject(path, text string) {
	key := strings.ToLower(path)
	for d.lines[key] == 0 && key != "" {
		key = key[:max(0, strings.LastIndexAny(key, ".["))]
	}
	d.add(&strict.Problem{Line: max(d.lines[key], 1), Path: path, What: text})
}

// Err returns all problems, one per line, or nil.
func (d *Document) Err() error { return errors.Join(d.problems...) }

func (d *Document) add(p *strict.Problem) {
	if len(d.problems) < maxProblems {
		d.problems = append(d.problems, fmt.Errorf("%s:%d: %s", d.name, p.Line, p))
	}
}

func isDuration(t reflect.Type) bool { return t.Kind() == reflect.Int64 && t.Name() == "Duration" }

func (d *Document) setScalar(v reflect.Value, n *strict.Node) bool {
	switch {
	case isDuration(v.Type()):
		length, err := time.ParseDuration(n.Text)
		if err != nil && v.Type() == reflect.TypeFor[time.Duration]() && d.json {
			// In JSON, a time.Duration may also be a number of nanoseconds, as encoding/json writes it.
			var ns int64
			ns, err = strconv.ParseInt(n.Text, 10, 64)
			length = time.Duration(ns)
		}
		v.SetInt(int64(length))
		return err == nil
	case v.Kind() == reflect.String:
		v.SetString(n.Text)
		return true
	case v.Kind() != reflect.Bool && n.Tag != strict.TagInt:
		return false // the YAML decoder would truncate a fraction
	}
	return (&yaml.Node{Kind: yaml.ScalarNode, Tag: n.Tag, Value: n.Text}).Decode(v.Addr().Interface()) == nil
}

func nameOfType(t reflect.Type) string {
	if isDuration(t) {
		return `a duration like "1.5s"`
	}
	return ""
}
