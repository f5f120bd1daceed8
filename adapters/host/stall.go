package host

import (
	"context"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// minStall keeps a short pause from ending the readiness of a node with a very short election timeout.
	minStall = 2 * time.Second
	// repeatStall is how often a stall that continues is logged.
	repeatStall = 10 * time.Second
)

// progress lets readers judge the loop by their own clock. The replica notices that it is out of date only when the
// loop runs it. The fields hold a [core.Time], and need no lock, because a blocked loop may hold the host's.
type progress struct {
	current atomic.Int64 // when the last finished iteration began
	writing atomic.Int64 // when the pending write began; core.Never if there is none
}

// stallAfter is how long the loop may take. By then the other nodes may have elected a registrar and moved on.
func (h *Host) stallAfter() time.Duration {
	return max(2*h.o.Core.ElectionTimeout, minStall) + h.o.Evaluation
}

// behind is how old the replica's knowledge is.
func (h *Host) behind() time.Duration {
	current := core.Time(h.progress.current.Load())
	return h.clock.Now().Sub(current)
}

// PendingWrite returns how long the loop has been waiting for a write to [Options.Log], or 0. It never blocks.
func (h *Host) PendingWrite() time.Duration {
	if began := core.Time(h.progress.writing.Load()); began != core.Never {
		return h.clock.Now().Sub(began)
	}
	return 0
}

// Stalled returns an error with [core.CodeUnavailable] while the loop makes no progress, for example because the disk
// hangs. [Host.View] then reports the node as not ready. Unlike View, Stalled does not wait for a blocked callback.
func (h *Host) Stalled() error {
	if why := h.stall(); why != "" {
		return &core.Error{Code: core.CodeUnavailable, Message: why}
	}
	return nil
}

// stall returns why the loop makes no progress, or "". The text has no age, because readers log each change of it.
func (h *Host) stall() string {
	switch limit := h.stallAfter(); {
	case h.behind() <= limit:
		return ""
	case h.o.Core.DirectTTL > 0:
		return fmt.Sprintf("this process has made no progress for %v; check whether it is short of CPU time, or was paused", limit)
	case h.PendingWrite() >= h.o.Core.ElectionTimeout:
		return fmt.Sprintf("this node has made no progress for %v, because a write to its disk has not finished; check the disk", limit)
	default:
		return fmt.Sprintf("this node has made no progress for %v; check whether it is short of CPU time, paused, or has a slow disk", limit)
	}
}

// currentStatus is the replica's status, without the claims that a stalled loop cannot keep up to date. The caller
// must hold mu.
func (h *Host) currentStatus() replica.Status {
	s := h.replica.Status()
	if why := h.stall(); why != "" && h.replica.Err() == nil {
		s.Ready, s.Registrar, s.IsRegistrar, s.TermOpen, s.Nodes, s.ElectionWait = false, 0, false, false, nil, 0
		if !s.Recovering { // that reason has its own runbook
			s.SetDoubt(log.OtherDoubt.Because(why))
		}
	}
	return s
}

// heard is [replica.Replica.Heard] for a reader. The caller must hold mu.
func (h *Host) heard(now core.Time) core.Time {
	if h.stall() != "" {
		now = core.Time(h.progress.current.Load())
	}
	return min(now, h.replica.Heard(now))
}

// finished records the end of an iteration of the loop, and wakes the readers that may have seen a stall.
func (h *Host) finished(began core.Time) {
	before := core.Time(h.progress.current.Swap(int64(began)))
	if h.clock.Now().Sub(before) > h.stallAfter() {
		h.changed.wake()
		h.nodesChanged.wake()
	}
}

// watchLoop wakes readers when the loop stalls, and logs the stall until it ends.
func (h *Host) watchLoop(ctx context.Context) {
	var logged time.Time
	for wait := time.Duration(0); backoff.Sleep(ctx, max(wait, h.o.Evaluation)); {
		behind := h.behind()
		if wait = h.stallAfter() - behind; wait >= 0 {
			continue
		}
		h.changed.wake()
		h.nodesChanged.wake()
		if time.Since(logged) >= repeatStall {
			logged = time.Now()
			h.logger.Warn("this node makes no progress", "for", behind, "pendingDiskWrite", h.PendingWrite())
		}
	}
}
