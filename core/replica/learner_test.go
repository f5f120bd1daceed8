package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// A voter that answers heartbeats but is far behind would delay commits once another voter fails.
func TestALearnerBecomesAVoterOnlyAfterItCatchesUp(t *testing.T) {
	s := newNodeStory(t, 3, 0)
	s.run(2 * time.Second)
	s.do(&logpb.Command{RequestId: "add", Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: s.joining("n4")}}})
	s.run(time.Second)

	// The learner's acknowledgements are held back while the log grows. Then only the early ones arrive.
	var held []log.Message
	s.hook = func(m log.Message) bool {
		acknowledges := m.From == 4 && m.Raft.GetType() == raftpb.MsgAppResp && !m.Raft.GetReject()
		if acknowledges {
			held = append(held, m)
		}
		return acknowledges
	}
	s.boot("n4")
	s.run(2 * time.Second)
	early := slices.Clone(held)
	for i := range 100 {
		s.do(coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	registrar := s.registrar()
	for _, m := range early {
		registrar.inbox = append(registrar.inbox, log.Input{Message: &m})
	}
	votes := func() bool {
		return registrar.replica.Registry().Snapshot().Nodes[4].GetStage() == logpb.Node_STAGE_VOTER
	}
	s.run(5 * time.Second)
	if votes() {
		t.Fatal("the learner became a voter with 100 entries unacknowledged")
	}
	s.hook = nil
	s.until(10*time.Second, "the learner's promotion", votes)
}
