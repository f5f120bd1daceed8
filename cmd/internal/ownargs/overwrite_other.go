//go:build !unix

package ownargs

// overwrite does nothing, because os.Args is only a copy of the command line here.
func overwrite(_, _ string) {}
