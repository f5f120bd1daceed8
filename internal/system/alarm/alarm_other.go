//go:build !linux

package alarm

// newKernel returns a Go timer, because only Linux has timer descriptors.
func newKernel(ring func()) Alarm { return newPortable(ring) }

func sinceBoot(func()) Alarm { return nil }
