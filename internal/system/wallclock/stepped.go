package wallclock

import (
	"sync/atomic"
	"time"
)

// Stepped is an [Offset] that a test can change while the process runs.
type Stepped struct{ offset atomic.Int64 }

// Step moves the wall clock forward, or back if d is negative.
func (s *Stepped) Step(d time.Duration) { s.offset.Add(int64(d)) }

func (s *Stepped) ahead() time.Duration { return time.Duration(s.offset.Load()) }
