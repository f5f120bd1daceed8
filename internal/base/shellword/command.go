package shellword

import (
	"path/filepath"
	"strings"
)

// Join quotes each word, and separates them with spaces.
func Join(words ...string) string {
	quoted := make([]string, len(words))
	for i, word := range words {
		quoted[i] = Quote(word)
	}
	return strings.Join(quoted, " ")
}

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
