//go:build !linux

package clock

import "github.com/omnirelay/leadership/core"

// Clock reads the clock that leases are measured with.
type Clock struct{}

// Now reads the clock.
func (*Clock) Now() core.Time { return core.Time(Boottime()) }
