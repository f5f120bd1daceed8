// Command omnirelay-direct is the part of omnirelay that serves direct mode to the Python and Node.js packages.
// They ship the whole of omnirelay; name this smaller program in OMNIRELAY_PROGRAM to use it instead.
package main

import (
	"os"

	"github.com/omnirelay/leadership/cmd/internal/child"
)

func main() { os.Exit(child.Main(os.Args[1:], nil)) }
