package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// yamlOf converts JSON to a YAML document, and keeps the order of keys. It does not use the YAML parser, which refuses
// or changes some characters that JSON strings may contain.
func yamlOf(text []byte) ([]byte, error) {
	d := json.NewDecoder(bytes.NewReader(text))
	d.UseNumber()
	document, err := yamlNode(d)
	if err != nil {
		return nil, err
	}
	all := []byte("---\n") // another may follow
	for part, continues := range yamlParts(document) {
		var b bytes.Buffer
		e := yaml.NewEncoder(&b)
		e.SetIndent(2)
		if err := errors.Join(e.Encode(part), e.Close()); err != nil {
			return nil, err
		}
		if continues {
			_, _ = b.ReadBytes('\n') // the list's name
		}
		all = append(all, b.Bytes()...)
	}
	return bytes.TrimSuffix(all, []byte("\n")), nil
}

// yamlParts splits a mapping into one for each field, and for each item of a list; it says which continue a list.
// An encoder keeps all that it has written in a slice, which takes gigabytes for a long list.
func yamlParts(document *yaml.Node) iter.Seq2[*yaml.Node, bool] {
	return func(yield func(*yaml.Node, bool) bool) {
		if document.Kind != yaml.MappingNode || len(document.Content) == 0 {
			yield(document, false)
			return
		}
		for field := range slices.Chunk(document.Content, 2) {
			values := field[1:]
			if list := field[1]; list.Kind == yaml.SequenceNode && len(list.Content) > 0 {
				values = nil
				for item := range slices.Chunk(list.Content, 1) {
					values = append(values, &yaml.Node{Kind: yaml.SequenceNode, Content: item})
				}
			}
			for i, value := range values {
				if !yield(&yaml.Node{Kind: yaml.MappingNode, Content: []*yaml.Node{field[0], value}}, i > 0) {
					return
				}
			}
		}
	}
}

// ambiguous matches the texts that some parsers, especially those of YAML 1.1, read as a boolean, a number or a time.
var ambiguous = lazy.Regexp(`^(?i:=|<<|y|n|yes|no|on|off|[-+]?[0-9][0-9_]*(:[0-5]?[0-9])+(\.[0-9_]*)?|` +
	`[-+]?(0[box][0-9a-f_]+|([0-9][0-9_]*(\.[0-9_]*)?|\.[0-9_]+)(e[-+]?[0-9]+)?)|[0-9]{4}-[0-9]{1,2}-[0-9]{1,2}([t ].*)?)$`)

// yamlNode reads the next JSON value.
func yamlNode(d *json.Decoder) (*yaml.Node, error) {
	token, err := d.Token()
	if err != nil {
		return nil, err
	}
	n := &yaml.Node{Kind: yaml.ScalarNode, Value: fmt.Sprint(token)}
	switch token := token.(type) {
	case nil:
		n.Value = "null"
	case string:
		n.Tag = "!!str"
		// Only this style can escape line separators and other invisible characters.
		if ambiguous().MatchString(token) || strings.ContainsFunc(token, func(r rune) bool { return !unicode.IsPrint(r) }) {
			n.Style = yaml.DoubleQuotedStyle
		}
	case json.Delim:
		if n = (&yaml.Node{Kind: yaml.SequenceNode}); token == '{' {
			n.Kind = yaml.MappingNode
		}
		for d.More() {
			child, err := yamlNode(d)
			if err != nil {
				return nil, err
			}
			n.Content = append(n.Content, child)
		}
		_, err = d.Token()
	}
	return n, err
}
