package replica

import (
	"slices"
	"testing"
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
)

// A follower answers an entry, and not the news of its commit. If that one answer is lost, it is asked again.
func TestAnEntryIsAnsweredOnce(t *testing.T) {
	for _, lost := range []int{0, 1} {
		b := newBench(t, 3, nil)
		b.run(5 * time.Second)
		reg := b.registrar()
		follower, answers := b.others(reg)[0].id, 0
		b.hook = func(m log.Message) bool {
			if m.From != follower || m.Raft.GetType() != raftpb.MsgAppResp {
				return false
			}
			answers++
			return answers <= lost
		}
		b.do(coretest.Declare("d", "s"))
		b.run(time.Second)
		s := reg.replica.Status()
		if answers != 1+lost || slices.ContainsFunc(s.Nodes, func(n log.NodeProgress) bool { return n.Match != s.Committed }) {
			t.Errorf("%d lost: %d answers; the registrar knows %+v, and has committed %d", lost, answers, s.Nodes, s.Committed)
		}
	}
}

// A withdrawal must stay before the resignation that came behind it, whatever their ids.
func TestCommandsOfOneTurnShareAnEntryInTheirOrder(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(5 * time.Second)
	at, ids := b.others(b.registrar())[0], []string{"c", "a", "b"}
	for i, id := range ids {
		at.inbox = append(at.inbox, log.Input{Request: &log.RequestInput{Tag: uint64(i + 1), Command: coretest.Declare(id, id)}})
	}
	b.run(time.Second)
	records := at.replica.Registry().History().Records()
	for i, r := range records[len(records)-len(ids):] {
		if r.Scope != ids[i] || r.Ordinal != uint32(i+1) {
			t.Errorf("record %d: %v", i, r)
		}
	}
}
