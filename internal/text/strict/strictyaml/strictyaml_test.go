package strictyaml

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/internal/text/strict"
)

type sample struct {
	Name   string
	Lists  [][]string
	Labels map[string]string
	Inner  *sample
	Notes  strict.Ignored
}

// decode returns the result and the problems of a dialect that accepts only text, after change has adjusted it.
func decode(text string, change func(*strict.Dialect)) (got sample, problems string) {
	d := &strict.Dialect{Key: func(f reflect.StructField) string { return strings.ToLower(f.Name) }, MaxProblems: 2, MaxValues: 50}
	d.Set = func(n *strict.Node, v reflect.Value) error {
		if v.Kind() != reflect.String || n.Text == "" {
			return d.Invalid(n, v.Type())
		}
		v.SetString(n.Text)
		return nil
	}
	change(d)
	root, problem := Parse([]byte(text), strict.Clip)
	if problem != nil {
		return got, fmt.Sprintf("%d: %s", problem.Line, problem)
	}
	var lines []string
	for _, p := range d.Decode(root, reflect.ValueOf(&got).Elem(), "") {
		lines = append(lines, fmt.Sprintf("%d: %s", p.Line, &p))
	}
	return got, strings.Join(lines, "\n")
}

func TestEachOptionAcceptsWhatIsOtherwiseRefused(t *testing.T) {
	for _, c := range []struct {
		text, problem string
		allow         func(*strict.Dialect)
		want          sample
	}{
		{"NAME: a", "1: NAME: unknown key; did you mean name?", func(d *strict.Dialect) { d.IgnoreCase = true }, sample{Name: "a"}},
		{"name: a\nnames: b", "2: names: unknown key", func(d *strict.Dialect) { d.IgnoreUnknown = true }, sample{Name: "a"}},
		{"inner:", "1: inner: has no value", func(d *strict.Dialect) { d.AllowNull = true }, sample{}},
		{"name: &a x\ninner: {name: *a}", "2: inner.name: YAML anchors and aliases are not supported",
			func(d *strict.Dialect) { d.AllowAliases = true }, sample{Name: "x", Inner: &sample{Name: "x"}}},
	} {
		if _, problems := decode(c.text, func(*strict.Dialect) {}); !strings.Contains(problems, c.problem) {
			t.Errorf("%q: got %q, want %q", c.text, problems, c.problem)
		}
		if got, problems := decode(c.text, c.allow); problems != "" || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%q with its option: got %+v, %q", c.text, got, problems)
		}
	}
}

func TestProblemsNameTheirLineAndPath(t *testing.T) {
	for text, want := range map[string]string{
		"labels: {a: ''}\nnotes: [{any: thing}]": "",
		"name: a\nName: b":                       "2: name: is set twice, first on line 1; remove one of them",
		"labels:\n  a: b\n  a: c":                "3: labels[a]: is set twice, first on line 2; remove one of them",
		"lists:\n- [a]\n- {b: c}":                "3: lists[1]: a mapping is not allowed here; use a list, each item text",
		"labels: x":                              `1: labels: invalid value "x"; want a mapping of names to text`,
		"inner:\n  naem: a":                      "2: inner.naem: unknown key; did you mean name?",
		`"\e[2J": a`:                             `1: "\x1b[2J": unknown key; remove it, or use one of: inner, labels, lists, name, notes`,
		"[a]: b":                                 "1: a key is not plain text; use key: value",
		"elevenbytes: a":                         "1: a key has 11 bytes; use a shorter name",
		"name: a\n---\nname: b":                  "2: a second document or trailing text follows; keep one YAML document in the file",
		"lists: [[~, ~, ~]]": "1: lists[0][0]: has no value; set one, or omit the key to get the default\n" +
			"1: lists[0][1]: has no value; set one, or omit the key to get the default",
	} {
		if _, got := decode(text, func(d *strict.Dialect) { d.IgnoreCase, d.MaxKeyBytes = true, 10 }); got != want {
			t.Errorf("%q:\n got %s\nwant %s", text, got, want)
		}
	}
}

func TestAliasesCannotCauseUnboundedWork(t *testing.T) {
	for _, text := range []string{"&a {inner: *a}", "lists: [&a [a, a, a, a, a, a, a, a], *a, *a, *a, *a, *a, *a, *a]"} {
		_, problems := decode(text, func(d *strict.Dialect) { d.AllowAliases = true })
		if strings.Count(problems, "more than 50 values") != 1 {
			t.Errorf("%q: got %q", text, problems)
		}
	}
}

func TestWhatCannotBeSeenIsNamed(t *testing.T) {
	for text, want := range map[string]string{
		"name: a\nlabels: {b: c\u200b}": `2: a value starts or ends with the invisible character "\u200b"`,
		"lists: [[a\u00a0]]":            `1: a value starts or ends with the invisible character "\u00a0"`,
		"name\u200b: a":                 `1: "name\u200b": unknown key`,
		"name: a\n# caf\xe9\n":          "2: invalid YAML",
		"name: caf\xe9\n":               "save it as UTF-8",
		"name: 'a\u00a0'":               "",
		"name: a\u200cb":                "",
	} {
		if _, problems := decode(text, func(*strict.Dialect) {}); (problems == "") != (want == "") || !strings.Contains(problems, want) {
			t.Errorf("%q: got %q, want %q", text, problems, want)
		}
	}
}
