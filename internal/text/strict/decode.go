package strict

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
)

// Decode stores n in v, whose own path is given, and returns the problems. Fields that n omits keep their values. Lists
// and maps are replaced.
func (d *Dialect) Decode(n *Node, v reflect.Value, path string) []Problem {
	run := &decoder{Dialect: d}
	run.value(n, v, path, n.Line)
	return run.problems
}

// decoder is the state of one call of [Dialect.Decode].
type decoder struct {
	*Dialect
	values   int
	problems []Problem
}

func (d *decoder) stopped() bool {
	return len(d.problems) >= d.MaxProblems || d.MaxValues > 0 && d.values > d.MaxValues
}

func (d *decoder) problem(line int, path, what, want string) {
	if len(d.problems) < d.MaxProblems {
		d.problems = append(d.problems, Problem{line, path, what, want})
	}
}

// value decodes n into v. line is where the file names the value: at its key, if it is the field of a struct.
func (d *decoder) value(n *Node, v reflect.Value, path string, line int) {
	if d.Visit != nil {
		d.Visit(path, line)
	}
	if n.Kind == Alias && d.AllowAliases {
		n = n.Content[0]
	}
	d.values++
	switch {
	case d.MaxValues > 0 && d.values > d.MaxValues:
		d.problem(n.Line, path, fmt.Sprintf("the file holds more than %d values", d.MaxValues), "")
	case v.Type() == reflect.TypeFor[Ignored]():
	case (n.Kind == Alias || n.Anchored) && !d.AllowAliases:
		d.problem(n.Line, path, "YAML anchors and aliases are not supported", "repeat the value instead")
	case n.Kind != Scalar || n.Tag != tagNull:
		d.store(n, v, path)
	case !d.AllowNull:
		d.problem(n.Line, path, "has no value", "set one, or omit the key to get the default")
	}
}

func (d *decoder) store(n *Node, v reflect.Value, path string) {
	switch {
	case v.Kind() == reflect.Pointer:
		if v.IsNil() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		d.store(n, v.Elem(), path)
	case n.Kind == Scalar:
		if err := d.Set(n, v); err != nil {
			d.problem(n.Line, path, err.Error(), "")
		}
	case n.Kind == List && v.Kind() == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), len(n.Content), len(n.Content)))
		for i := 0; i < len(n.Content) && !d.stopped(); i++ {
			d.value(n.Content[i], v.Index(i), fmt.Sprintf("%s[%d]", path, i), n.Content[i].Line)
		}
	case n.Kind == Mapping && v.Kind() == reflect.Struct:
		d.structure(n, v, path)
	case n.Kind == Mapping && v.Kind() == reflect.Map:
		d.entries(n, v, path)
	default:
		d.problem(n.Line, path, "a "+string(n.Kind)+" is not allowed here", "use "+d.Describe(v.Type()))
	}
}

// structure decodes a mapping whose keys name the fields of the struct v.
func (d *decoder) structure(n *Node, v reflect.Value, path string) {
	fields, seen := d.Fields(v), map[string]int{}
	var ignored []*Node
	d.pairs(n, path, func(key, value *Node) {
		name := d.spelling(key.Text, fields)
		field, known := fields[name]
		if !known && d.IgnoreUnknown {
			ignored = append(ignored, key)
			return
		}
		switch at := join(path, name); {
		case d.repeated(seen, name, key.Line, at):
		case known:
			d.value(value, field, at, key.Line)
		default:
			d.problem(key.Line, at, "unknown key", d.Suggest(name, fields))
		}
	})
	if len(ignored) == 0 {
		return
	}
	maps.DeleteFunc(fields, func(name string, _ reflect.Value) bool { return seen[name] != 0 })
	missing := slices.Collect(maps.Keys(fields))
	for _, key := range ignored {
		if !d.stopped() && len(d.near(key.Text, missing)) > 0 {
			d.problem(key.Line, join(path, key.Text), "unknown key", d.Suggest(key.Text, fields))
		}
	}
}

// spelling returns the usual spelling of a key.
func (d *decoder) spelling(key string, fields map[string]reflect.Value) string {
	if _, exact := fields[key]; !exact && d.IgnoreCase {
		for name := range fields {
			if strings.EqualFold(name, key) {
				return name
			}
		}
	}
	return key
}

func join(path, key string) string { return strings.TrimPrefix(path+"."+key, ".") }

// entries decodes a mapping whose keys the writer chooses.
func (d *decoder) entries(n *Node, v reflect.Value, path string) {
	v.Set(reflect.MakeMap(v.Type()))
	seen := map[string]int{}
	d.pairs(n, path, func(key, value *Node) {
		at, entry := path+"["+key.Text+"]", reflect.New(v.Type().Elem()).Elem()
		if d.repeated(seen, key.Text, key.Line, at) {
			return
		}
		// Text may be empty here even if the dialect refuses that in a field, because the key alone means something.
		if entry.Kind() != reflect.String || value.Tag != TagString || value.Text != "" {
			d.value(value, entry, at, value.Line)
		}
		v.SetMapIndex(reflect.ValueOf(key.Text), entry)
	})
}

// pairs visits the keys of a mapping that are plain text, with their values.
func (d *decoder) pairs(n *Node, path string, visit func(key, value *Node)) {
	for i := 0; i+1 < len(n.Content) && !d.stopped(); i += 2 {
		switch key := n.Content[i]; {
		case key.Kind != Scalar || key.Tag == tagNull || key.Tag == "!!merge":
			d.problem(key.Line, path, "a key is not plain text", "use key: value")
		case d.MaxKeyBytes > 0 && len(key.Text) > d.MaxKeyBytes:
			d.problem(key.Line, path, fmt.Sprintf("a key has %d bytes", len(key.Text)), "use a shorter name")
		default:
			visit(key, n.Content[i+1])
		}
	}
}

// repeated records the line of a key, and reports a problem if the mapping has had that key before.
func (d *decoder) repeated(seen map[string]int, key string, line int, path string) bool {
	first, twice := seen[key]
	if twice {
		d.problem(line, path, fmt.Sprintf("is set twice, first on line %d", first), "remove one of them")
	} else {
		seen[key] = line
	}
	return twice
}
