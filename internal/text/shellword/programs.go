package shellword

import (
	"os"
	"path/filepath"
)

// Here is a command line of one of our programs for the shell and the folder in which this
// one was started: it is called as this one was.
func Here(program string, args ...string) string { return Sibling(os.Args[0], program, args) }

// Anywhere is a command line of one of our programs for any shell and folder.
func Anywhere(program string, args ...string) string {
	self := os.Args[0]
	if filepath.Base(self) != self {
		if path, err := filepath.Abs(self); err == nil {
			self = path
		}
	}
	return Sibling(self, program, args)
}

// Hint returns a command of omnirelay in backticks, as [Here] writes it. The arguments must not hold a secret.
func Hint(args ...string) string { return "`" + Here("omnirelay", args...) + "`" }
