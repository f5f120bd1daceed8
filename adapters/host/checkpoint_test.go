package host

import (
	"fmt"
	"testing"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// slowWriter is a log that takes as long as it is told to write a checkpoint.
type slowWriter struct {
	*memory
	written chan struct{}
}

func (l *slowWriter) Prepare(*raftpb.Snapshot) error {
	<-l.written
	return nil
}

// While a checkpoint is encoded and written entries go on being applied, and it counts when
// it is there.
func TestACheckpointHoldsUpNothing(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		log := &slowWriter{written: make(chan struct{})}
		h := cluster(t, 1, func(o *Options) {
			log.memory = o.Log.(*memory)
			o.Log, o.Core.SnapshotEntries = log, 4
		})[0]
		status := func() (s replica.Status) {
			h.View(func(_ *registry.Registry, now replica.Status) { s = now })
			return s
		}
		for i := range 40 {
			c := &logpb.Command{RequestId: fmt.Sprint("r", i), Base: status().Applied, Kind: &logpb.Command_Read{Read: &logpb.Read{}}}
			if _, err := h.Do(within(t), c); err != nil {
				t.Fatal(err)
			}
		}
		if n := status().Checkpoints; n != 0 {
			t.Errorf("%d checkpoints count that are not written yet", n)
		}
		close(log.written)
		poll.Until(t, "a checkpoint", func() bool { return status().Checkpoints > 0 })
	})
}
