package main

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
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
	b := bytes.NewBufferString("---\n") // another may follow
	e := yaml.NewEncoder(b)
	e.SetIndent(2)
	err = errors.Join(e.Encode(document), e.Close())
	return bytes.TrimSuffix(b.Bytes(), []byte("\n")), err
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
