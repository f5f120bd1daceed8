// Command omnirelay-direct is the part of omnirelay that the Python and Node.js packages ship for direct mode.
package main

import (
	"os"

	"github.com/omnirelay/leadership/internal/direct/child"
)

func main() { os.Exit(child.Main(os.Args[1:], nil)) }
