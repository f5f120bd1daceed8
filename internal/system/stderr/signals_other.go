//go:build !unix

package stderr

// surviveWrites has nothing to do, because a write raises no signal here.
func surviveWrites() {}
