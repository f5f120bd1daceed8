//go:build !linux && !darwin && !freebsd && !windows

package auditdb

// diskSpace returns zeros, which mean that the free space is unknown.
func diskSpace(string) (free, total int64) { return 0, 0 }
