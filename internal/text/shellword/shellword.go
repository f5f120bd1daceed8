// Package shellword writes the commands that a user will paste into a shell. It decides how each word is quoted, and
// where a name goes that looks like a flag. A command has only printable characters, no backtick and, except on Windows,
// no two spaces in a row, so it means the same in a terminal, in JSON and in a browser.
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
	return forPOSIX(word)
}

// untypable replaces a word that cmd cannot escape. It is a redirection that fails, so the command cannot run with another word.
const untypable = "<type-the-name-here>"

// forCmd quotes a word for the prompt of cmd, and for the program that then splits its command line.
func forCmd(word string) string {
	if plain(word, `-_./:@\`) {
		return word
	}
	for rest := word; rest != ""; {
		size, shows := nextCharacter(rest)
		if !shows {
			return untypable
		}
		rest = rest[size:]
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
