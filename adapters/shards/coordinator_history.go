package shards

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// memory is how long a failed Prepare counts against a shard, and the longest time that a load may take without looking hung.
const memory = time.Hour

// history is what a coordinator remembers about a shard.
type history struct {
	fence    uint64 // of the owner at the last reading
	load     average
	usage    usage  // at the current owner
	assigned string // by this coordinator
	unmet    string // why its assignment was not met at the last reading

	unserved time.Time     // since when; zero while it is served
	loader   string        // the worker that is preparing or opening it, if any
	began    time.Time     // when that worker began
	took     time.Duration // its last successful load

	failedPrepares  int
	failedSlowly    bool
	prepareFailedAt time.Time
	prepareFailedBy string // the worker, which may have been the cause
}

// measure adds the work between two readings of the shard's owner. It reports whether that owner is known to have opened the shard,
// and the load is known. A shard keeps its load while it can take no calls, because the load follows the keys.
func (h *history) measure(shard int, fence uint64, before, now *worker) (known bool) {
	if h.fence != fence {
		h.usage.busy.rates = 0 // the time depends on the worker, so the next reading replaces it
		return false
	}
	if !now.reported() {
		return false
	}
	if before.reported() && before.report.admits(shard) && now.report.admits(shard) && now.report.Totals[shard] >= before.report.Totals[shard] {
		elapsed := now.at.Sub(before.at)
		h.load.add(float64(now.report.Totals[shard]-before.report.Totals[shard]) / elapsed.Seconds())
		h.usage.add(before.report.Work[shard], now.report.Work[shard], elapsed)
	}
	return h.load.rates > 0 && !now.report.opens(shard)
}

// follow times the shard's loads, and counts its failed preparations. s is the result of [describe].
func (h *history) follow(scope *controlpb.Scope, s Shard, workers map[string]*worker, now time.Time) {
	owner, unmet := scope.GetLeader(), scope.GetAssignment().GetReason()
	elected, loader := uint64(owner.GetFenceToken()) != h.fence, ""
	switch {
	case scope.GetOpening():
		loader = owner.GetProcess()
	case s.Opening && !s.Queued:
		loader = s.Worker
	case owner != nil && owner.GetProcess() == h.loader:
		h.took = now.Sub(h.began)
	}
	slow := h.loader != "" && now.Sub(h.began) >= core.SlowOpening
	if retried := elected && !h.unserved.IsZero(); retried || loader != h.loader {
		h.loader, h.began = loader, now
	}
	if owner != nil && !scope.GetOpening() {
		h.unserved = time.Time{}
	} else if h.unserved.IsZero() {
		h.unserved = now
	}
	if elected || workers[h.prepareFailedBy] == nil || now.Sub(h.prepareFailedAt) > memory {
		h.failedPrepares = 0
	}
	if unmet == "unprepared" && h.unmet != unmet {
		h.failedPrepares, h.prepareFailedAt, h.prepareFailedBy = h.failedPrepares+1, now, s.Assignee
		h.failedSlowly = slow
	}
	h.fence, h.unmet = uint64(owner.GetFenceToken()), unmet
}

// judgeDelays tells slow loads from hung ones. The cluster calls a worker stalled after 10 s, even if every load takes minutes.
func (c *Coordinator) judgeDelays(l Loads, now time.Time) {
	var slowest time.Duration
	for i := range c.shards {
		slowest = max(slowest, c.shards[i].took)
	}
	patience, late := min(core.SlowOpening+2*slowest, memory), map[string]bool{}
	for i := range c.shards {
		if h := &c.shards[i]; h.loader != "" && now.Sub(h.began) >= patience {
			late[h.loader] = true
		}
	}
	for i := range l.Processes {
		l.Processes[i].OnTime = !late[l.Processes[i].Name]
	}
	for i := range c.shards {
		h, s := &c.shards[i], &l.Shards[i]
		if h.unmet == "stalled" && !late[s.Assignee] && c.workers[s.Assignee] != nil {
			s.Worker, s.Opening, s.Queued = s.Assignee, true, true
		}
		if !h.unserved.IsZero() && now.Sub(h.unserved) >= patience { // or each worker that tries the shard would give up others for it
			s.Load = 0
		}
	}
}
