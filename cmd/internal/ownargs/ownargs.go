// Package ownargs keeps the passwords in a program's arguments out of the list of processes, which every user can read.
package ownargs

import (
	"os"
	"strings"

	"github.com/omnirelay/leadership/internal/storage/storeurl"
	"github.com/omnirelay/leadership/internal/text/secret"
)

const storeFlag = "--store"

// Mask removes passwords from the arguments that ps shows. [os.Args] keeps its values, so a command that the program
// runs gets its arguments unchanged. Call it first in main: it changes the memory of earlier copies of those strings.
// Other users can still see an argument's length, and all of it until the call. On Windows it does nothing.
func Mask() {
	for i := 1; i < len(os.Args); i++ {
		original := os.Args[i]
		if text := shown(os.Args[i-1], original); text != original {
			os.Args[i] = strings.Clone(original)
			overwrite(original, text)
		}
	}
}

// shown returns what others may see of an argument.
func shown(previous, arg string) string {
	if previous == storeFlag {
		return shownStore(arg)
	}
	if url, found := strings.CutPrefix(arg, storeFlag+"="); found {
		return storeFlag + "=" + shownStore(url)
	}
	// Most commands have neither, and so need not compile the patterns.
	if strings.Contains(arg, "://") || strings.Contains(strings.ToLower(arg), "password") {
		return secret.Message(arg)
	}
	return arg
}

// shownStore hides all of an invalid URL, whose password could be anywhere.
func shownStore(url string) string {
	if !strings.ContainsAny(url, ":=@") { // a kind of store, as in leaderd dev --store etcd
		return url
	}
	return storeurl.Redact(url)
}
