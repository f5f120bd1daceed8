package client

import (
	"fmt"
	"strconv"

	"github.com/omnirelay/leadership/core"
)

// labelCapacity makes Capacity and the label that states it agree.
func (o *Options) labelCapacity() {
	if o.Capacity == 0 {
		o.Capacity = core.CapacityOf(o.Labels)
		return
	}
	if o.Labels == nil {
		o.Labels = map[string]string{}
	}
	o.Labels[core.LabelCapacity] = strconv.Itoa(o.Capacity)
}

// callWithinCapacity calls f unless that would exceed the capacity. The registry does not count functions that still run
// after their leaderships.
func (r *run) callWithinCapacity(l *leaseContext) error {
	if rn := r.runner; rn.o.Capacity > 0 && r.job == nil && l.token.ScopeKind == core.KindShard {
		defer rn.shards.Add(-1)
		if rn.shards.Add(1) > int64(rn.o.Capacity) {
			return fmt.Errorf("the process is at its capacity of %d shards; check that its functions return in time", rn.o.Capacity)
		}
	}
	return r.f(l, l.token)
}

// giveUp resigns a leadership whose function has returned. If the lease of a shard is about to lapse, it lets that happen
// instead: a resignation that arrived while this process counts as unresponsive would send the shard elsewhere. mu is held.
func (h *holder) giveUp(t Token) {
	if t.ScopeKind == core.KindShard && h.lapsed() {
		h.lapsing = append(h.lapsing, t)
		return
	}
	h.member.GiveUp(t.Scope, t.Fence)
}

// giveUpLapsing releases the shards that giveUp has kept, if their lease was renewed after all. They come back under new
// fences. mu is held.
func (h *holder) giveUpLapsing(now core.Time) {
	for _, t := range h.lapsing {
		if held, holds := h.member.Holds(t.Scope, now); holds && held.Fence == t.Fence {
			h.member.MarkLapsed(t.Scope, t.Fence)
			h.member.GiveUp(t.Scope, t.Fence)
			h.poke()
		}
	}
	h.lapsing = nil
}
