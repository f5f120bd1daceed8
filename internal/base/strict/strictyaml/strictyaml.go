// Package strictyaml parses YAML for package strict.
package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/base/strict"
)

// Parse parses one YAML document. It returns neither a node nor a problem if the text holds no document. The parser's
// message may quote the text, so it goes through clip, which can also hide secrets.
func Parse(text []byte, clip func(string) string) (*strict.Node, *strict.Problem) {
	decoder := yaml.NewDecoder(bytes.NewReader(text))
	var first, second yaml.Node
	switch err := decoder.Decode(&first); {
	case errors.Is(err, io.EOF):
		return nil, nil
	case err != nil:
		return nil, syntaxProblem(err, text, clip)
	case !errors.Is(decoder.Decode(&second), io.EOF):
		return nil, &strict.Problem{Line: max(second.Line, first.Line), What: "a second document or trailing text follows",
			Want: "keep one YAML document in the file"}
	}
	return convert(first.Content[0], map[*yaml.Node]*strict.Node{}), nil
}

// pasted matches a code fence, or a space or invisible character that is not ASCII outside comments and quotes. Both come
// with text that was copied from a web page or a chat.
var pasted = regexp.MustCompile("(?m)^(?:(```)|[^#\"'\n]*?([\\p{Cf}\u00A0\u2000-\u200A\u202F\u3000]))")

// syntaxProblem explains an error of the form "yaml: line N: ...".
func syntaxProblem(err error, text []byte, clip func(string) string) *strict.Problem {
	message := strings.TrimPrefix(err.Error(), "yaml: ")
	line := 1
	if _, err := fmt.Sscanf(message, "line %d:", &line); err == nil {
		_, message, _ = strings.Cut(message, ": ")
	}
	want := "check the indentation and quote special characters"
	if strings.Contains(message, "cannot start any token") { // the parser's words for a tab
		want = "indent with spaces, not with tabs, and quote special characters"
	}
	if m := pasted.FindSubmatchIndex(text); m != nil {
		want = fmt.Sprintf("line %d contains %+q, so remove that or replace it with a plain space",
			1+bytes.Count(text[:m[1]], []byte("\n")), text[max(m[2], m[4]):m[1]])
	}
	return &strict.Problem{Line: line, What: "invalid YAML: " + clip(message), Want: want}
}

// convert copies a tree without expanding its aliases. An anchor always comes before its aliases.
func convert(from *yaml.Node, anchors map[*yaml.Node]*strict.Node) *strict.Node {
	n := &strict.Node{Line: from.Line, Anchored: from.Anchor != ""}
	if n.Anchored {
		anchors[from] = n
	}
	switch from.Kind {
	case yaml.AliasNode:
		n.Kind, n.Content = strict.Alias, []*strict.Node{anchors[from.Alias]}
	case yaml.SequenceNode:
		n.Kind = strict.List
	case yaml.MappingNode:
		n.Kind = strict.Mapping
	default:
		n.Kind, n.Tag, n.Text = strict.Scalar, from.ShortTag(), from.Value
	}
	for _, child := range from.Content {
		n.Content = append(n.Content, convert(child, anchors))
	}
	return n
}
