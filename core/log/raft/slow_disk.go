package raft

import (
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// A registrar whose disk hangs must fall silent to be replaced. But while all disks are slow, an election does not help, and its
// writes can outlast even long leases. The rules in this file tell these cases apart.

// write describes the batch of the latest Ready.
type write struct {
	began  core.Time
	outrun bool // another replica has stored its entries quickly
}

// CompareDisks must be called for the messages that arrive during a write. It may see a message more than once.
func (l *Log) CompareDisks(m *log.Message) {
	pending := l.current.Entries
	if len(pending) == 0 || l.env.Now.Sub(l.write.began) > l.env.Config.ElectionTimeout/8 {
		return
	}
	stored := m.Raft.GetCommit()
	if m.Raft.GetType() == raftpb.MsgAppResp && !m.Raft.GetReject() {
		stored = m.Raft.GetIndex()
	}
	l.write.outrun = l.write.outrun || stored >= pending[len(pending)-1].GetIndex()
}

// ConfirmsUntil returns when this replica must fall silent if its write is still pending.
func (l *Log) ConfirmsUntil() core.Time {
	if l.write.outrun {
		return l.write.began.Add(l.env.Config.ElectionTimeout / 2)
	}
	return l.write.began.Add(2 * l.env.Config.ElectionTimeout)
}

// noteWrite must be called after a write. Repeated slow writes end the fast heartbeats, and the early campaigns with them.
func (l *Log) noteWrite() {
	if timeout := l.env.Config.ElectionTimeout; !l.write.outrun && l.env.Now.Sub(l.write.began) > timeout/4 {
		l.pace.delays.add(timeout)
	}
}
