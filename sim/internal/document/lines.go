package document

import (
	"strings"

	"github.com/omnirelay/leadership/internal/text/strict"
)

// AllowColons lets the list of texts at a path such as "scenario.script" be written with colons. YAML reads the item
// "15s: heal" as a mapping, and several such lines without dashes as one mapping. Call it before [Document.Decode].
func (d *Document) AllowColons(path string) {
	n := d.root
	for key := range strings.SplitSeq(path, ".") {
		if n = valueOf(n, key); n == nil {
			return
		}
	}
	if lines, ok := linesOf(n); ok {
		n.Kind, n.Content = strict.List, lines
	} else if n.Kind == strict.List {
		for i, item := range n.Content {
			if lines, ok := linesOf(item); ok && len(lines) == 1 {
				n.Content[i] = lines[0]
			}
		}
	}
}

// linesOf returns "key: value" for each pair of a mapping, if it has some and holds nothing but scalars.
func linesOf(n *strict.Node) (lines []*strict.Node, ok bool) {
	for i := 0; n.Kind == strict.Mapping && i < len(n.Content); i += 2 {
		key, value := n.Content[i], n.Content[i+1]
		if key.Kind != strict.Scalar || value.Kind != strict.Scalar {
			return nil, false
		}
		lines = append(lines, &strict.Node{Kind: strict.Scalar, Tag: strict.TagString, Line: key.Line, Text: key.Text + ": " + value.Text})
	}
	return lines, len(lines) > 0
}
