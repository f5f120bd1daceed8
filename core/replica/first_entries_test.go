package replica

import (
	"fmt"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// The request reaches the log before the registry's first command, which names the voters.
func TestANodeThatIsAddedBeforeTheFirstElectionHaltsNobody(t *testing.T) {
	b := newBench(t, 3, func(c *log.Config) { c.Name = fmt.Sprint("node-", c.ID) })
	node := &logpb.Node{Id: 4, Name: "node-4", PeerAddress: "10.0.0.4:7413"}
	for _, n := range b.others(nil) {
		n.ask(&logpb.Command{RequestId: "add", Kind: &logpb.Command_AddNode{AddNode: &logpb.AddNode{Node: node}}})
	}
	// The first acknowledgements are lost, so the request commits together with the term's first entry.
	lost := 0
	b.hook = func(m log.Message) bool {
		if m.Raft.GetType() == raftpb.MsgAppResp && lost < 4 {
			lost++
			return true
		}
		return m.To == 4 // it does not run yet
	}
	b.run(3 * time.Second)
	if learners := b.nodes[1].replica.Members().Learners; len(learners) != 1 {
		t.Errorf("the learners are %v", learners)
	}
	for _, n := range b.others(nil) {
		if err := n.replica.Err(); err != nil {
			t.Errorf("node %d halted: %v", n.id, err)
		}
	}
}
