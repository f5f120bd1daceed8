// Package terminal renders aligned tables, colours, progress indicators, and
// screens that are redrawn in place. It does not interpret the data that it shows.
package terminal

import (
	"io"
	"os"
	"strconv"
	"strings"

	"golang.org/x/term"
)

// Style is how a piece of text looks on a terminal with colours.
type Style string

// Styles.
const (
	Plain  Style = ""
	Bold   Style = "\x1b[1m"
	Faint  Style = "\x1b[2m"
	Red    Style = "\x1b[31m"
	Green  Style = "\x1b[32m"
	Yellow Style = "\x1b[33m"

	reset = "\x1b[0m"
)

// paint dresses text, which is clean, in a style.
func paint(style Style, text string, colours bool) string {
	if !colours || style == Plain {
		return text
	}
	return string(style) + text + reset
}

// Colours reports whether what is written to out may have colours: always, never, or auto, which is
// on a terminal, unless NO_COLOR is set or it is a dumb one.
func Colours(when string, out io.Writer) bool {
	if when != "auto" {
		return when == "always"
	}
	return os.Getenv("NO_COLOR") == "" && Live(out)
}

// Live reports whether out is a terminal that obeys escape sequences.
func Live(out io.Writer) bool { return os.Getenv("TERM") != "dumb" && Is(out) && obeys(out.(*os.File)) }

// Is reports whether stream is a terminal.
func Is(stream any) bool {
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// Clean writes what a terminal would obey, or what does not show, as an escape: text
// from outside neither moves the cursor nor hides what stands beside it.
func Clean(text string) string {
	// Quoting does that, and escapes two characters more.
	quoted := strconv.Quote(text)
	return unescape.Replace(quoted[1 : len(quoted)-1])
}

var unescape = strings.NewReplacer(`\\`, `\`, `\"`, `"`)
