package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
)

// A few entries that change many scopes must cause a snapshot, or a restart would take long to replay them.
func TestManyRecordsCauseASnapshot(t *testing.T) {
	for name, configure := range map[string]func(*log.Config){"raft": nil, "store": onStore} {
		t.Run(name, func(t *testing.T) {
			b := newBench(t, 1, configure)
			b.run(2 * time.Second)
			snapshot := func() uint64 {
				if configure != nil {
					return min(b.store.model.Snapshot.GetIndex(), max(b.store.model.Head.First, 1)-1) // it is read only from a trimmed log
				}
				return b.nodes[1].log.boot.Snapshot.GetMetadata().GetIndex()
			}
			scopes := make([]string, 1000)
			declare := func(from, to int) {
				for batch := from; batch < to; batch++ {
					for i := range scopes {
						scopes[i] = fmt.Sprint("s", batch, "/", i)
					}
					if r := b.do(coretest.Declare(fmt.Sprint("d", batch), scopes...)); r.Code != "" {
						t.Fatal(r)
					}
				}
				b.run(2 * time.Second)
			}
			before := snapshot()
			if declare(0, log.MaxReplayRecords/1000); snapshot() != before {
				t.Fatal("a snapshot was taken below the limit")
			}
			if declare(log.MaxReplayRecords/1000, log.MaxReplayRecords/1000+3); snapshot() == before {
				t.Error("no snapshot was taken above the limit")
			}
		})
	}
}
