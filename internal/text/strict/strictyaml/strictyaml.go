// Package strictyaml parses YAML for package strict.
package strictyaml

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"go.yaml.in/yaml/v3"

	"github.com/omnirelay/leadership/internal/text/strict"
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
	if problem := invisibleInValue(first.Content[0]); problem != nil {
		return nil, problem
	}
	return convert(first.Content[0], map[*yaml.Node]*strict.Node{}), nil
}

// pasted matches a code fence, or a space or invisible character that is not ASCII outside comments and quotes. Both come
// with text that was copied from a web page or a chat.
var pasted = regexp.MustCompile("(?m)^(?:(```)|[^#\"'\n]*?([\\p{Cf}\u00A0\u2000-\u200A\u202F\u3000]))")

// invisibleEnd returns an invisible character at either end of a value, or "". YAML does not take it for white space.
func invisibleEnd(value string) string {
	first, _ := utf8.DecodeRuneInString(value)
	last, _ := utf8.DecodeLastRuneInString(value)
	for _, r := range []rune{first, last} {
		if unicode.In(r, unicode.Cf, unicode.Zs) {
			return string(r)
		}
	}
	return ""
}

// invisibleInValue finds a value without quotes that is not what it seems. A key of that kind is reported as unknown.
func invisibleInValue(n *yaml.Node) *strict.Problem {
	for i, child := range n.Content {
		isKey := n.Kind == yaml.MappingNode && i%2 == 0
		if found := invisibleEnd(child.Value); found != "" && child.Style == 0 && !isKey {
			return &strict.Problem{Line: child.Line, What: fmt.Sprintf("a value starts or ends with the invisible character %+q", found),
				Want: "remove it, or put the value in quotes to keep it"}
		}
		if problem := invisibleInValue(child); problem != nil {
			return problem
		}
	}
	return nil
}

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
	if !utf8.Valid(text) {
		line = 1 + slices.IndexFunc(bytes.Split(text, []byte("\n")), func(l []byte) bool { return !utf8.Valid(l) })
		want = "the file is in another encoding, such as Latin-1; save it as UTF-8 text"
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
