//go:build unix

package ownargs

import "unsafe"

// overwrite replaces an original string of os.Args, which points into the memory that the kernel shows to ps. The text
// is cut or padded with spaces to fit.
func overwrite(arg, text string) {
	memory := unsafe.Slice(unsafe.StringData(arg), len(arg)) //nolint:gosec // the kernel put it on the writable stack
	for i := copy(memory, text); i < len(memory); i++ {
		memory[i] = ' '
	}
}
