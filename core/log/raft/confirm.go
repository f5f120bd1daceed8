package raft

import (
	"encoding/binary"
	"time"

	"go.etcd.io/raft/v3"
	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// The uses of raft's ReadIndex: checks of the lead, and local reads.
const (
	readCheck byte = 'k'
	readLocal byte = 'r'
)

func (l *Log) ConfirmLead(check uint64) {
	l.asked = check
	l.timeCheck(check)
	l.node.ReadIndex(readContext(readCheck, l.env.Term, check))
}

func (l *Log) NextBeat() core.Time {
	if l.tickedAt == l.env.Now {
		return l.tickedAt
	}
	return l.nextTick
}

func (l *Log) ConfirmRead(id uint64) {
	l.node.ReadIndex(readContext(readLocal, l.env.Life, id))
}

// repeatCheck repeats the check under way after the members changed. raft answers a check
// when another voter answers, and there may be no other voter left.
func (l *Log) repeatCheck() {
	if l.askAgain != 0 {
		l.ConfirmLead(l.askAgain)
		l.askAgain = 0
	}
}

// readContext encodes a ReadIndex request. epoch distinguishes it from those of an earlier
// term or life, whose answers may still come: raft repeats, in a later term, what was asked
// in a term that had committed nothing, and a response may outlive the process that asked.
func readContext(kind byte, epoch, id uint64) []byte {
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64([]byte{kind}, epoch), id)
}

// confirmed handles raft's answer to a ReadIndex request.
func (l *Log) confirmed(p *log.Progress, rs raft.ReadState) {
	if len(rs.RequestCtx) != 17 {
		return
	}
	epoch, id := binary.BigEndian.Uint64(rs.RequestCtx[1:]), binary.BigEndian.Uint64(rs.RequestCtx[9:])
	switch {
	case rs.RequestCtx[0] == readCheck && epoch == p.Lead.Term:
		p.Check = max(p.Check, id)
		l.checkTimed(id)
	case rs.RequestCtx[0] == readLocal && epoch == l.env.Life:
		p.Reads = append(p.Reads, log.ReadAnswer{ID: id, Index: rs.Index})
	}
}

// silent tells, with a vote, for how long this replica has not helped to confirm any lead.
func (l *Log) silent(m *raftpb.Message) {
	m.Context = binary.BigEndian.AppendUint64(nil, uint64(l.env.Now.Sub(l.confirmedAt))) //nolint:gosec // not negative
}

// voted takes note of what a voter tells by silent.
func (l *Log) voted(m *raftpb.Message) {
	if m.GetReject() || m.GetTerm() != l.node.BasicStatus().GetTerm() {
		return
	}
	if l.formerTerm != m.GetTerm() {
		l.formerTerm, l.former = m.GetTerm(), l.confirmedAt
	}
	at := l.env.Now
	if len(m.GetContext()) == 8 {
		at = at.Add(-time.Duration(min(binary.BigEndian.Uint64(m.GetContext()), uint64(core.MaxTTL)))) //nolint:gosec // bounded
	}
	l.former = max(l.former, at)
}
