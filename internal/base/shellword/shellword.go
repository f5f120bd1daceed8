// Package shellword quotes the words of a command that a user will paste into a shell.
package shellword

import (
	"cmp"
	"runtime"
	"strings"
)

// Quote quotes a word, if necessary, for cmd on Windows and for a POSIX shell elsewhere.
func Quote(word string) string {
	if runtime.GOOS == "windows" {
		return forCmd(word)
	}
	if plain(word, "-_./:=,@%+") {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}

// forCmd quotes a word for the prompt of cmd, and for the program that then splits its command line.
func forCmd(word string) string {
	if plain(word, `-_./:@\`) {
		return word
	}
	var quoted strings.Builder
	for { // quotation marks protect neither of these characters, so they are escaped outside them
		i := strings.IndexAny(word, `%"`)
		if i < 0 {
			return cmp.Or(quoted.String()+enclose(word), `""`)
		}
		if quoted.WriteString(enclose(word[:i])); word[i] == '"' {
			quoted.WriteByte('\\')
		}
		quoted.WriteString("^" + word[i:i+1])
		word = word[i+1:]
	}
}

// enclose puts quotation marks around a text that is not empty, and doubles the backslashes before the closing one.
func enclose(text string) string {
	if text == "" {
		return ""
	}
	return `"` + text + text[len(strings.TrimRight(text, `\`)):] + `"`
}

// plain reports whether a word consists of ASCII letters, digits and the characters in safe.
func plain(word, safe string) bool {
	return word != "" && !strings.ContainsFunc(word, func(r rune) bool {
		return !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(safe, r))
	})
}
