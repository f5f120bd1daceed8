package replica

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// readTable holds the local reads that wait until this copy holds everything that was
// acknowledged before they were requested. The registrar confirms that it leads with a
// quorum and names an index; the read is served once that is applied (Ongaro 2014, section
// 6.4).
type readTable struct {
	waiting map[uint64]*localRead // by the id of the latest attempt
	next    uint64
	dueAt   core.Time
	failed  []ReadDone
	soonest uint64 // the lowest index that a confirmed read waits for; 0: none is confirmed
}

type localRead struct {
	tags    []uint64
	retryAt core.Time
	giveUp  core.Time
	index   uint64 // 0: not confirmed
}

func newReadTable() readTable {
	return readTable{waiting: map[uint64]*localRead{}, dueAt: core.Never}
}

// add adds a read. Reads that arrive before the next confirmation begins share it.
func (t *readTable) add(now core.Time, tag uint64, window time.Duration) {
	if len(t.waiting) >= core.MaxPending {
		t.failed = append(t.failed, ReadDone{Tag: tag, Err: core.Refuse(core.CodeOverloaded, "%d reads are pending on this node; retry later", core.MaxPending)})
		return
	}
	t.next++
	t.waiting[t.next] = &localRead{tags: []uint64{tag}, retryAt: now, giveUp: now.Add(window)}
	t.dueAt = now
}

func (t *readTable) deadline() core.Time {
	if len(t.failed) > 0 {
		return core.MinTime
	}
	return t.dueAt
}

func (t *readTable) retryNow(now core.Time) {
	for _, id := range core.SortedKeys(t.waiting) {
		if t.waiting[id].index == 0 {
			t.waiting[id].retryAt = now
			t.dueAt = now
		}
	}
}

// due fails the reads whose time is over, and returns the id under which to confirm
// those that are due; 0: none is.
func (t *readTable) due(now core.Time, again time.Duration) uint64 {
	if now < t.dueAt {
		return 0
	}
	t.dueAt = core.Never
	var batch *localRead
	for _, id := range core.SortedKeys(t.waiting) {
		w := t.waiting[id]
		switch {
		case now >= w.giveUp:
			delete(t.waiting, id)
			for _, tag := range w.tags {
				t.failed = append(t.failed, ReadDone{Tag: tag, Err: core.Refuse(core.CodeUnavailable, "no registrar confirmed that it leads in time")})
			}
			continue
		case w.index == 0 && now >= w.retryAt:
			delete(t.waiting, id)
			if batch == nil {
				batch = &localRead{retryAt: now.Add(again), giveUp: w.giveUp}
			}
			batch.tags = append(batch.tags, w.tags...)
			batch.giveUp = min(batch.giveUp, w.giveUp)
			continue
		case w.index == 0:
			t.dueAt = min(t.dueAt, w.retryAt)
		}
		t.dueAt = min(t.dueAt, w.giveUp)
	}
	if batch == nil {
		return 0
	}
	t.next++
	t.waiting[t.next] = batch
	t.dueAt = min(t.dueAt, batch.retryAt, batch.giveUp)
	return t.next
}

// confirmed stores the index that was confirmed for an attempt.
func (t *readTable) confirmed(id, index uint64) {
	if w := t.waiting[id]; w != nil && w.index == 0 {
		w.index = index
		if t.soonest == 0 || index < t.soonest {
			t.soonest = index
		}
	}
}

// ready returns the reads that can be answered when entries up to applied are applied.
func (t *readTable) ready(applied uint64) []ReadDone {
	done := t.failed
	t.failed, t.soonest = nil, 0
	for _, id := range core.SortedKeys(t.waiting) {
		if w := t.waiting[id]; w.index != 0 && w.index <= applied {
			delete(t.waiting, id)
			for _, tag := range w.tags {
				done = append(done, ReadDone{Tag: tag})
			}
		} else if w.index != 0 && (t.soonest == 0 || w.index < t.soonest) {
			t.soonest = w.index
		}
	}
	return done
}

// settled reports whether a read can be answered.
func (t *readTable) settled(applied uint64) bool {
	return len(t.failed) > 0 || t.soonest != 0 && t.soonest <= applied
}
