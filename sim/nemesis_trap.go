package sim

import (
	"time"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// trap plays one rare schedule to its end: a registrar's cancel of a note and its next note
// for the same session are committed late and together, just when the member is heard again.
// The cancel of that second note is lost with the registrar's term. Random faults produce
// this once in thousands of runs.
type trap struct {
	stage     trapStage
	registrar *replica
	session   core.SessionID
	noteAt    uint64   // index of the second note's entry
	held      []func() // delayed answers to the registrar's appends
}

type trapStage uint8

const (
	trapOff    trapStage = iota
	trapLaid             // waits until a cancel is sent
	trapNote             // delays answers until a second note is sent
	trapCancel           // delays answers until that note's cancel is sent
	trapLost             // drops the second cancel
)

// intercept sees a message, and reports whether to drop it.
func (t *trap) intercept(n *nemesis, r *replica, m *log.Message) bool {
	switch {
	case t.stage == trapOff:
		return false
	case t.stage == trapLaid:
		t.start(n, r, m.Raft)
		return false
	case m.To == t.registrar.id && m.Raft.GetType() == raftpb.MsgAppResp && t.stage != trapLost:
		t.keepBack(n, r, *m)
		return true
	case r != t.registrar:
		return false
	}
	if t.stage == trapNote {
		if index, ok := decisionFor(m.Raft, logpb.KeeperDecision_KIND_NOTE, t.session); ok {
			t.stage, t.noteAt = trapCancel, index
		}
	}
	if index, ok := decisionFor(m.Raft, logpb.KeeperDecision_KIND_CANCEL, t.session); ok && t.stage == trapCancel && index > t.noteAt {
		t.lose(n)
	}
	return t.stage == trapLost && lastIndex(m.Raft) > t.noteAt
}

// start begins at a registrar's cancel: it pauses the member until just after the next note
// is due.
func (t *trap) start(n *nemesis, r *replica, m *raftpb.Message) {
	for _, member := range n.w.members {
		if !member.Up || member.session == 0 {
			continue
		}
		if _, ok := decisionFor(m, logpb.KeeperDecision_KIND_CANCEL, member.session); ok {
			*t = trap{stage: trapNote, registrar: r, session: member.session}
			n.w.tracef(r.Name, "the trap closes on session %d", t.session)
			n.pause(&member.process, core.NoteAfter(member.ttl)+time.Duration(10+n.rng.IntN(60))*ms)
			n.w.After(n.w.scenario.TTL.D(), func() { t.end() })
			return
		}
	}
}

func (t *trap) keepBack(n *nemesis, from *replica, m log.Message) {
	to := t.registrar
	t.held = append(t.held, func() {
		n.w.network.Send(from.at, to.at, func() { to.receive(log.Input{Message: &m}) })
	})
}

// lose delivers the delayed answers once a quorum has confirmed the registrar's lead again,
// and then ends the term, and cuts the member off.
func (t *trap) lose(n *nemesis) {
	t.stage = trapLost
	registrar, session := t.registrar, t.session
	n.w.tracef(registrar.Name, "the trap: the second cancel is lost")
	n.w.After(15*ms, t.release)
	n.w.After(200*ms, func() {
		if n.over {
			return
		}
		n.isolate(registrar, 2*sec)
		for _, m := range n.w.members {
			if m.Up && m.session == session {
				n.cutLinks(n.linksOf(m), 3*sec)
			}
		}
	})
}

func (t *trap) release() {
	for _, deliver := range t.held {
		deliver()
	}
	t.held = nil
}

func (t *trap) end() {
	t.release()
	*t = trap{}
}

// decisionFor finds a keeper's decision about a session in an append, and returns the index
// of its entry.
func decisionFor(m *raftpb.Message, kind logpb.KeeperDecision_Kind, id core.SessionID) (index uint64, ok bool) {
	decides := func(c *logpb.Command) bool {
		return c.GetKeeper().GetKind() == kind && c.GetKeeper().GetSession() == uint64(id)
	}
	for _, e := range m.GetEntries() {
		if m.GetType() == raftpb.MsgApp && e.GetType() == raftpb.EntryNormal && dataCarries(e.GetData(), decides) {
			return e.GetIndex(), true
		}
	}
	return 0, false
}

func lastIndex(m *raftpb.Message) uint64 {
	if n := len(m.GetEntries()); n > 0 {
		return m.GetEntries()[n-1].GetIndex()
	}
	return 0
}
