package shellword

import (
	"fmt"
	"strconv"
	"strings"
	"unicode/utf8"
)

// forPOSIX quotes a word for dash, bash, ksh, zsh and fish. The word consists of pieces that are each quoted in their own way.
func forPOSIX(word string) string {
	if word == "" {
		return "''"
	}
	if plain(word, "-_./:,@+") { // zsh expands =name, fish %self, and a=b is an assignment as the first word
		return word
	}
	var quoted strings.Builder
	for afterSpace := false; word != ""; {
		piece, n := nextPiece(word, afterSpace)
		quoted.WriteString(piece)
		word, afterSpace = word[n:], word[n-1] == ' '
	}
	if strings.HasSuffix(quoted.String(), " ") { // it must not meet the space between two words
		quoted.WriteString(`""`)
	}
	return quoted.String()
}

// nextPiece quotes the first n bytes of a text.
func nextPiece(text string, afterSpace bool) (piece string, n int) {
	if strings.Trim(text, "\n") == "" { // a command substitution drops these; dash knows this form only from 0.5.13 on
		return `$'\n'`, 1
	}
	if n = hiddenPrefix(text); n > 0 {
		return printed(text[:n]), n
	}
	// Fish reads a backslash between single quotes as an escape, and a browser shows two spaces as one.
	if text[0] == '\'' || text[0] == '\\' || text[0] == ' ' && afterSpace {
		return `\` + text[:1], 1
	}
	for n < len(text) && text[n] != '\'' && text[n] != '\\' && !strings.HasSuffix(text[:n+1], "  ") {
		size, shows := nextCharacter(text[n:])
		if !shows {
			break
		}
		n += size
	}
	return "'" + text[:n] + "'", n
}

// hiddenPrefix returns how many bytes at the start of a text printf has to produce. They do not end with a newline.
func hiddenPrefix(text string) (n int) {
	for text = strings.TrimRight(text, "\n"); n < len(text); {
		size, shows := nextCharacter(text[n:])
		if shows && !strings.HasSuffix(text[:n], "\n") {
			break
		}
		n += size
	}
	return n
}

// printed returns a command substitution that produces a text. Most releases of dash lack $'...'.
func printed(text string) string {
	var octal strings.Builder
	for _, b := range []byte(text) {
		fmt.Fprintf(&octal, `\%03o`, b)
	}
	return `"$(printf '` + octal.String() + `')"`
}

// nextCharacter returns the size of a text's first character, and whether a message shows it as it is. A message escapes
// what is not printable, and encloses its commands in backticks.
func nextCharacter(text string) (size int, shows bool) {
	r, size := utf8.DecodeRuneInString(text)
	return size, strconv.IsPrint(r) && r != '`' && (r != utf8.RuneError || size > 1)
}
