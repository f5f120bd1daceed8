// Package strict decodes the files that people write into structs. It refuses what a lenient decoder would silently drop,
// such as a misspelled or repeated key, and reports each problem with its line and path.
//
// [ParseJSON] and package strictyaml turn text into a tree of [Node]. A [Dialect] says what one kind of file accepts,
// and decodes that tree. YAML has its own package so that the SDK does not link a YAML library.
package strict

import (
	"fmt"
	"strconv"
	"strings"
)

// Kind is the shape of a [Node].
type Kind string

// The kinds of node, as error messages name them.
const (
	Scalar  Kind = "value"
	List    Kind = "list"
	Mapping Kind = "mapping"
	Alias   Kind = "alias"
)

// The usual tags of a scalar. JSON values get the tags that YAML would give them.
const (
	tagNull   = "!!null"
	TagString = "!!str"
	TagBool   = "!!bool"
	TagInt    = "!!int"
	TagFloat  = "!!float"
)

// Node is one value in a file.
type Node struct {
	Kind      Kind
	Line      int
	Tag, Text string  // of a scalar
	Content   []*Node // the items of a list, the keys and values of a mapping in turn, or the target of an alias
	Anchored  bool    // it has a YAML anchor
}

// Problem is one thing that is wrong with a file.
type Problem struct {
	Line int
	Path string // as in "faults[2].every"; empty for the whole file
	What string
	Want string // the remedy, if What does not include it
}

// String returns the problem without its line, which the caller puts after the name of the file.
func (p *Problem) String() string {
	text := p.What
	if path := Clip(p.Path); strings.ContainsFunc(path, func(r rune) bool { return !strconv.IsPrint(r) }) {
		text = strconv.Quote(path) + ": " + text
	} else if path != "" {
		text = path + ": " + text
	}
	if p.Want != "" {
		text += "; " + p.Want
	}
	return text
}

// Clip shortens text from a file for a message.
func Clip(text string) string {
	if short := fmt.Sprintf("%.120s", text); len(short) < len(text) {
		return short + "..."
	}
	return text
}
