// Package printable makes untrusted text fit for a message or a log.
package printable

import (
	"strings"
	"unicode"
)

// Brief shortens untrusted text to 80 bytes and makes it printable.
func Brief(text string) string {
	if len(text) > 80 {
		return Text(text[:80]) + "…"
	}
	return Text(text)
}

// Text replaces each unprintable character with a question mark.
func Text(text string) string {
	return strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || r == unicode.ReplacementChar {
			return '?'
		}
		return r
	}, text)
}
