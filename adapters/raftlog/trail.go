package raftlog

import (
	"cmp"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

const (
	// trailDelay is how long an audit record waits for others, to be written with them in one
	// transaction. The entries that it was made of are durable: a replica that dies before makes
	// it again.
	trailDelay = time.Second
	// trailBatch is how many do not wait for more.
	trailBatch = 1024
	// maxTrail bounds how many wait: more than the end of a session and its elections make.
	maxTrail = 4 * core.MaxLeads
)

// backlog is what is not in the bbolt file yet. The loop does not wait for it; the next transaction takes it.
type backlog struct {
	records    []*core.Record
	to         uint64 // see log.Batch.AuditedTo; 0: no record waits
	checkpoint *raftpb.Snapshot
}

// trail holds the backlog.
type trail struct {
	mu sync.Mutex
	backlog
	timer *time.Timer // nil: nothing waits
}

// add takes the records and the checkpoint of a batch; true: no more should wait. flush is called when it is time
// to write them.
func (t *trail) add(b *log.Batch, flush func()) (full bool) {
	if b.AuditedTo == 0 && b.Checkpoint == nil {
		return false
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer == nil {
		t.timer = time.AfterFunc(trailDelay, flush)
	}
	had := len(t.records)
	t.backlog = backlog{append(t.records, b.Records...), cmp.Or(b.AuditedTo, t.to), cmp.Or(b.Checkpoint, t.checkpoint)}
	if b.Checkpoint != nil || had < trailBatch && len(t.records) >= trailBatch {
		t.timer.Reset(0)
	}
	return len(t.records) >= maxTrail
}

// take empties it.
func (t *trail) take() (all backlog) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.timer != nil {
		t.timer.Stop()
	}
	all, t.backlog, t.timer = t.backlog, backlog{}, nil
	return all
}
