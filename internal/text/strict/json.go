package strict

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"

	"github.com/omnirelay/leadership/internal/text/lazy"
)

// maxJSONDepth is how deeply encoding/json lets values be nested.
const maxJSONDepth = 10_000

// notASCII finds the first character outside strings that is not ASCII.
var notASCII = lazy.Regexp(`^(?:"(?:[^"\\\n]|\\.)*"|[\x00-!#-\x7F])*([^\x00-\x7F])`)

// StrayCharacter returns the remedy for a character outside the strings of JSON text that is not ASCII, or "" if there is
// none. A parser's error shows only the character's first byte.
func StrayCharacter(text []byte) string {
	m := notASCII().FindSubmatchIndex(text)
	if m == nil {
		return ""
	}
	return fmt.Sprintf("line %d contains %+q, so remove that or replace it with a plain space or quote",
		1+bytes.Count(text[:m[2]], []byte("\n")), text[m[2]:m[3]])
}

// JSON is like [json.Unmarshal] for a struct whose fields have json tags. Its error names the line of the first problem.
// It refuses a key that is set twice, and an unknown key that is a misspelling of a missing field. Other unknown keys
// are ignored, because tools and later releases may add their own.
func JSON(text []byte, into any) error {
	d := &Dialect{Key: jsonKey, IgnoreCase: true, IgnoreUnknown: true, AllowNull: true, MaxProblems: 1}
	d.Set = func(n *Node, v reflect.Value) error {
		literal := []byte(n.Text)
		if n.Tag == TagString {
			literal, _ = json.Marshal(n.Text) // every string can be encoded
		}
		if json.Unmarshal(literal, v.Addr().Interface()) != nil {
			return d.Invalid(n, v.Type())
		}
		return nil
	}
	root, problem := ParseJSON(text, maxJSONDepth)
	if problem == nil {
		problems := d.Decode(root, reflect.ValueOf(into).Elem(), "")
		if len(problems) == 0 {
			return nil
		}
		problem = &problems[0]
	}
	return fmt.Errorf("line %d: %s", problem.Line, problem)
}

func jsonKey(field reflect.StructField) string {
	if name, _, _ := strings.Cut(field.Tag.Get("json"), ","); name != "-" {
		return name
	}
	return ""
}

// ParseJSON parses one JSON value that is nested at most maxDepth deep.
func ParseJSON(text []byte, maxDepth int) (*Node, *Problem) {
	p := &jsonParser{Decoder: json.NewDecoder(bytes.NewReader(text)), text: text, maxDepth: maxDepth, line: 1}
	p.UseNumber()
	root, err := p.value(0)
	if errors.Is(err, io.EOF) {
		err = io.ErrUnexpectedEOF
	}
	if err != nil {
		return nil, &Problem{Line: p.currentLine(), What: "invalid JSON: " + err.Error(), Want: StrayCharacter(text)}
	}
	if _, err := p.Token(); !errors.Is(err, io.EOF) {
		return nil, &Problem{Line: p.currentLine(), What: "text follows the end of the JSON value", Want: "check the braces, and keep one value"}
	}
	return root, nil
}

type jsonParser struct {
	*json.Decoder
	text     []byte
	maxDepth int
	offset   int64
	line     int // at offset
}

func (p *jsonParser) currentLine() int {
	end := p.InputOffset()
	p.line += bytes.Count(p.text[p.offset:end], []byte("\n"))
	p.offset = end
	return p.line
}

func (p *jsonParser) value(depth int) (*Node, error) {
	token, err := p.Token()
	if err != nil {
		return nil, err
	}
	n := &Node{Kind: Scalar, Line: p.currentLine(), Text: fmt.Sprint(token)}
	switch token {
	case json.Delim('['):
		return p.content(&Node{Kind: List, Line: n.Line}, depth)
	case json.Delim('{'):
		return p.content(&Node{Kind: Mapping, Line: n.Line}, depth)
	}
	switch token.(type) {
	case nil:
		n.Tag = tagNull
	case string:
		n.Tag = TagString
	case bool:
		n.Tag = TagBool
	default:
		n.Tag = TagInt
		if strings.ContainsAny(n.Text, ".eE") {
			n.Tag = TagFloat
		}
	}
	return n, nil
}

// content reads the rest of a list or mapping.
func (p *jsonParser) content(n *Node, depth int) (*Node, error) {
	if depth == p.maxDepth {
		return nil, fmt.Errorf("values are nested more than %d deep", p.maxDepth)
	}
	for p.More() {
		child, err := p.value(depth + 1)
		if err != nil {
			return nil, err
		}
		n.Content = append(n.Content, child)
	}
	_, err := p.Token()
	return n, err
}
