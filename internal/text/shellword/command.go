package shellword

import (
	"path/filepath"
	"strings"
)

// last marks a word that [Join] puts after "--". No argument of a program can contain it.
const last = "\x00"

// Name marks an argument that is not the value of a flag, and that could begin with a dash. The result is only for [Join].
func Name(text string) string {
	if strings.HasPrefix(text, "-") {
		return Last(text)
	}
	return text
}

// Last marks an argument that must follow "--". The result is only for [Join].
func Last(text string) string { return last + text }

// Join quotes each word, and separates them with spaces. It moves the words that [Name] or [Last] has marked behind a
// "--" at the end, so a caller can append flags to any command.
func Join(words ...string) string {
	var quoted, names []string
	for _, word := range words {
		if name, marked := strings.CutPrefix(word, last); marked {
			names = append(names, Quote(name))
		} else {
			quoted = append(quoted, Quote(word))
		}
	}
	if len(names) > 0 {
		quoted = append(append(quoted, "--"), names...)
	}
	return strings.Join(quoted, " ")
}

// Prose escapes the backticks in a text that stands beside commands, so that no part of it is taken for one.
func Prose(text string) string { return strings.ReplaceAll(text, "`", `\x60`) }

// Sibling returns a command line for one of our programs, which is called in the way in which the program self was.
func Sibling(self, program string, args []string) string {
	folder, _ := filepath.Split(self)
	switch {
	case folder == "": // found on the PATH, where the others are as well
	case strings.Contains(folder, "go-build"): // go run, which removes it
		return "go run ./cmd/" + program + " " + Join(args...)
	default:
		program = folder + program
	}
	return Join(append([]string{program}, args...)...)
}
