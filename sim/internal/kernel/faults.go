package kernel

import "slices"

// Faults lists when faults began, in order.
type Faults []int64

// Note adds a fault that begins now.
func (f *Faults) Note(now int64) {
	if n := len(*f); n == 0 || (*f)[n-1] != now {
		*f = append(*f, now)
	}
}

// Stopped returns when a member's renewals were stopped, given when it sent the last one that succeeded and when the next should
// have been answered. That is the first fault in between. Without one, chance or an older fault has struck at an unknown moment,
// and the earliest counts, so that no failover looks shorter than it was.
func (f Faults) Stopped(renewedAt, dueAt int64) int64 {
	if i, _ := slices.BinarySearch(f, renewedAt); i < len(f) && f[i] <= dueAt {
		return f[i]
	}
	return renewedAt
}
