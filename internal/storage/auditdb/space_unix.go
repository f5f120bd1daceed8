//go:build linux || darwin || freebsd

package auditdb

import "golang.org/x/sys/unix"

// diskSpace returns the free and the total bytes of the file system that holds dir, or zeros if they are unknown.
func diskSpace(dir string) (free, total int64) {
	var s unix.Statfs_t
	if unix.Statfs(dir, &s) != nil {
		return 0, 0
	}
	return product(s.Bavail, s.Bsize), product(s.Blocks, s.Bsize)
}

// product multiplies fields whose types differ between systems.
func product[A, B int32 | uint32 | int64 | uint64](a A, b B) int64 { return int64(a) * int64(b) }
