package sim

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core/log"
)

// snapshotTransfer is a snapshot whose answer has not reached the registrar. The registrar sends that follower no
// entries until the answer arrives or two election timeouts have passed. So a fault that takes the snapshot or its
// answer keeps the follower out of the majority for that long, even if the fault itself ends sooner.
type snapshotTransfer struct {
	sender  term
	index   uint64
	retryAt int64
	lost    bool
}

// answeredBy reports whether a message of the follower ends the transfer.
func (t *snapshotTransfer) answeredBy(m *log.Message) bool {
	return m.To == t.sender.replica && m.Raft.GetType() == raftpb.MsgAppResp && !m.Raft.GetReject() && m.Raft.GetIndex() >= t.index
}

// noteSnapshot follows the transfers through a message that r has sent. lost says that the network has dropped or
// delayed the message, or that its receiver is down.
func (r *replica) noteSnapshot(m *log.Message, to *replica, lost bool) {
	switch {
	case m.Raft.GetType() == raftpb.MsgSnap:
		to.transfer = snapshotTransfer{
			sender:  term{r.id, r.Incarnation, m.Raft.GetTerm()},
			index:   m.Raft.GetSnapshot().GetMetadata().GetIndex(),
			retryAt: r.w.Now + 2*int64(r.w.scenario.electionTimeout()),
			lost:    lost,
		}
	case lost && r.transfer.answeredBy(m):
		r.transfer.lost = true
	}
}

// missesSnapshot reports whether a registrar in the set still waits for r to answer a snapshot, because a fault took
// the snapshot or the answer.
func (r *replica) missesSnapshot(set uint) bool {
	t := &r.transfer
	return t.lost && r.w.Now < t.retryAt && set&(1<<(t.sender.replica-1)) != 0 && termOf(r.w.replicas[t.sender.replica-1]) == t.sender
}
