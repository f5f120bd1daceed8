package copies

import (
	"bytes"
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// history holds every entry that any server has accepted. Lost writes make it a tree.
type history struct {
	entries   map[string]*entry   // by chain
	proposals map[string]proposal // by chain
	lostAt    int64               // until when writes were last lost; 0: never
	forkedAt  int64               // the same, for losses that no new identity revealed
	endedAt   int64               // when a jump last had the right to end all sessions
}

// entry is an accepted entry, with the registry after it.
type entry struct {
	*store.Entry
	parent *entry
	jump   *entry // that began its term
	at     int64
	wallNs int64 // by the clock of its author
	state  *transition.State
}

// proposal says who composed an entry, and which entry that copy had applied.
type proposal struct {
	by   *appCopy
	knew *entry
}

func newHistory() history {
	return history{entries: map[string]*entry{}, proposals: map[string]proposal{}}
}

// includes reports whether the log that ends at e holds o. Both may be nil.
func (e *entry) includes(o *entry) bool {
	for e != nil && o != nil && e.Index > o.Index {
		e = e.parent
	}
	return o == nil || e != nil && bytes.Equal(e.Chain, o.Chain)
}

func (e *entry) sessions() []*logpb.Session {
	if e == nil {
		return nil
	}
	return e.state.Sessions
}

func (e *entry) session(id core.SessionID) *logpb.Session {
	return lists.First(e.sessions(), func(s *logpb.Session) bool { return s.Id == uint64(id) })
}

// highest is the highest fence, session id or revision up to e.
func (e *entry) highest() uint64 {
	if e == nil {
		return 0
	}
	return max(e.state.NextFence-1, e.state.NextSession-1, e.state.Revision)
}

// replay returns the registry after e.
func (e *entry) replay() *registry.Registry {
	if e == nil {
		return registry.New(transition.NextProtocol)
	}
	g := e.parent.replay()
	_, err := g.Apply(e.Index, e.Term, e.Data)
	must(err)
	return g
}

func (v *server) registry() *registry.Registry {
	if v.shadow == nil {
		v.shadow = v.end.replay()
	}
	return v.shadow
}

// follow checks an entry that a server has just accepted. v.head is still the head before it.
func (w *World) follow(v *server, stored *store.Entry) {
	p, lead := w.history.proposals[string(stored.Chain)], v.head.Lead
	if lead.GetClosed() != "" || !bytes.Equal(stored.Chain, store.ChainEntry(lead.GetChain(), lead.GetLast()+1, stored.Term, stored.Data)) {
		w.failf(check.StoreRulesProperty, "", "entry %d of %s does not continue an open log on %s", stored.Index, p.by.Name, v.Identity)
	}
	content := &logpb.Entry{}
	must(proto.Unmarshal(stored.Data, content))
	w.tracef("%s appends entry %d on %s: %v", p.by.Name, stored.Index, v.Identity, summary(content.Commands))
	out, err := v.registry().Apply(stored.Index, stored.Term, stored.Data)
	must(err)
	e := &entry{Entry: stored, parent: v.end, at: w.Now, wallNs: content.WallNs, state: transition.StateOf(v.shadow)}
	v.end, w.history.entries[string(e.Chain)] = e, e

	if e.parent == nil || e.state.JumpedTo != e.parent.state.JumpedTo {
		e.jump = e
		w.checkJump(v, p, content.WallNs-wallEpoch-int64(p.by.skew))
	} else {
		e.jump = e.parent.jump
		if lead.Identity != v.Identity {
			w.failf(check.StoreRulesProperty, "", "entry %d is the first on %s, and is not a jump", e.Index, v.Identity)
		}
	}
	w.checkProtocol(e, p, out)
	if e.parent != nil {
		step := transition.Step{
			Before: e.parent.state, After: e.state, Term: e.Term, WallNs: content.WallNs, MaxShards: content.MaxShards, Outcome: out, Fail: w.failf,
		}
		step.Check()
		w.followQueue(e, content, out)
		w.checkLeaseRules(v, out)
	}
	for _, r := range out.Records {
		w.noteRecord(r)
		w.checkFence(v, r)
	}
	if w.takes != nil {
		w.takes.checkEntry(e, out)
	}
	w.options.Workload.Follow(out.Records)
	if slices.ContainsFunc(out.Commands, func(c *logpb.Command) bool { return c.GetFollowAssignments() != nil }) {
		w.probe("assignment followed")
	}
	if len(e.sessions()) >= crowdSize {
		w.probe("50 sessions")
	}
}

// checkProtocol checks that only an operator changes the protocol beyond the oldest served one, even if the store has lost the whole registry.
func (w *World) checkProtocol(e *entry, p proposal, out *registry.Outcome) {
	want := registry.ProtocolVersion
	if had := cmp.Or(e.parent, p.knew); had != nil {
		want = had.state.ActiveVersion
	}
	if p.by.old() {
		want = transition.OldProtocol
	} else if want = max(want, registry.OldestServed); e.parent.outdated() {
		w.checkRaise(e, p.by)
	}
	if slices.ContainsFunc(out.Commands, func(c *logpb.Command) bool { return c.Actor == upgrader }) {
		w.probe("upgraded")
		want = transition.NextProtocol
	}
	if e.state.ActiveVersion != want {
		w.failf(check.VersionGateProperty, "", "protocol %d is active after entry %d", e.state.ActiveVersion, e.Index)
	}
}

// summary prints commands without their ids.
type summary []*logpb.Command

func (s summary) String() (text string) {
	for _, c := range s {
		text += (&logpb.Command{Kind: c.Kind}).String() + " "
	}
	return text
}

func (w *World) noteReplacement(old, successor *server) {
	if successor.end.includes(old.end) {
		return
	}
	w.history.lostAt = max(w.history.lostAt, w.Now)
	w.probe("entries lost")
	if !successor.end.includes(old.end.jump) {
		w.probe("jump lost")
	}
	if successor.Identity == old.Identity {
		w.history.forkedAt = max(w.history.forkedAt, w.Now)
	}
}

// noteFork notes that the store breaks an assumption until an instant. Leases from that time may overlap with others.
func (w *World) noteFork(until int64) {
	h := &w.history
	h.lostAt, h.forkedAt = max(h.lostAt, until), max(h.forkedAt, until)
	w.leases.overlapTo = max(w.leases.overlapTo, until+int64(w.mix.longestTTL()))
	w.hurtAll(until)
}
