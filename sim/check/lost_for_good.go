package check

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
)

// LostForGood: a process never leads again under a fence that it gave up, or that it lost by
// its own clock. So its actions after that can be distinguished from those before.
type LostForGood struct {
	report Report
	held   map[string]map[string]lease.Holding // by process and scope, as of its latest step
	lost   map[string]map[string]uint64        // likewise: the highest fence that ended
}

func NewLostForGood(report Report) *LostForGood {
	return &LostForGood{report: report, held: map[string]map[string]lease.Holding{}, lost: map[string]map[string]uint64{}}
}

// Holds checks all that a process believes to lead after a step, at which its clock showed
// now.
func (c *LostForGood) Holds(at int64, process string, now core.Time, held []lease.Holding) {
	had := c.held[process]
	for scope, h := range had {
		if now >= h.Until {
			c.Ended(process, scope, h.Fence)
		}
	}
	holds := make(map[string]lease.Holding, len(held))
	for _, h := range held {
		holds[h.Scope] = h
		c.Began(at, process, h.Scope, h.Fence)
	}
	for scope, h := range had {
		if holds[scope].Fence != h.Fence {
			c.Ended(process, scope, h.Fence)
		}
	}
	c.held[process] = holds
}

// Ended notes that a process no longer leads under a fence. A caller that knows what has changed calls Ended and
// [LostForGood.Began] instead of [LostForGood.Holds].
func (c *LostForGood) Ended(process, scope string, fence uint64) {
	if c.lost[process] == nil {
		c.lost[process] = map[string]uint64{}
	}
	c.lost[process][scope] = max(c.lost[process][scope], fence)
}

// Began checks a fence under which a process begins to lead.
func (c *LostForGood) Began(at int64, process, scope string, fence uint64) {
	if fence <= c.lost[process][scope] {
		c.report.scope(LostForGoodProperty, at, scope, "%s leads %s under fence %d, which it had lost", process, scope, fence)
	}
}
