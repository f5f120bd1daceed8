package document

import (
	"bytes"
	"fmt"
	"reflect"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Keys returns the keys of a struct type's fields.
func Keys(t reflect.Type) (keys []string) {
	for field := range t.Fields() {
		if field.IsExported() {
			keys = append(keys, keyOf(field.Name))
		}
	}
	return keys
}

// keyOf turns the name of a field into a key: MaxPPM into maxPPM, and TTLs into ttls.
func keyOf(name string) string {
	rest := strings.TrimLeft(name, "ABCDEFGHIJKLMNOPQRSTUVWXYZ")
	return strings.ToLower(name[:len(name)-len(rest)]) + rest
}

// YAML writes every exported field of a struct.
func YAML(from any) ([]byte, error) {
	var out bytes.Buffer
	encoder := yaml.NewEncoder(&out)
	encoder.SetIndent(2)
	if err := encoder.Encode(nodeOf(reflect.ValueOf(from))); err != nil {
		return nil, err
	}
	err := encoder.Close()
	return out.Bytes(), err
}

func nodeOf(v reflect.Value) *yaml.Node {
	n := &yaml.Node{Kind: yaml.ScalarNode}
	switch {
	case v.Kind() == reflect.Struct:
		n.Kind = yaml.MappingNode
		for field, value := range v.Fields() {
			if field.IsExported() {
				n.Content = append(n.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: keyOf(field.Name)}, nodeOf(value))
			}
		}
	case v.Kind() == reflect.Slice:
		n.Kind = yaml.SequenceNode
		for i := range v.Len() {
			item := nodeOf(v.Index(i))
			item.Style |= yaml.FlowStyle
			n.Content = append(n.Content, item)
		}
	case isDuration(v.Type()):
		n.Value = time.Duration(v.Int()).String()
	case v.Kind() == reflect.String:
		n.SetString(v.String())
	default:
		n.Value = fmt.Sprint(v.Interface())
	}
	return n
}
