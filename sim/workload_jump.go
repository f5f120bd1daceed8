package sim

import (
	"errors"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log/external"
	"github.com/omnirelay/leadership/core/registry"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// operator watches the service. It jumps the fence, the one command that starts the service
// again, some time after the replicas closed the log or one asked for an operator. It waits
// until the superseded server is gone.
func (s *store) operator() {
	s.w.After(spread(s.rng, 400*ms), s.operator)
	if s.main().lead().GetClosed() == "" && !s.operatorNeeded() {
		s.closedAt = never
		return
	}
	if s.closedAt == never {
		s.closedAt = s.w.Now
		s.jumpAt = s.w.Now + s.rng.Int64N(int64(5*sec))
	}
	s.checkClosed()
	if s.w.Now >= s.jumpAt && s.main().up && !s.servers[1-s.primary].up {
		s.jump()
	}
}

// operatorNeeded reports whether a replica asks for an operator.
func (s *store) operatorNeeded() bool {
	return slices.ContainsFunc(s.w.replicas, func(r *replica) bool {
		return r.Up && strings.Contains(r.status.NotReadyReason, "an operator must advance the fencing counter")
	})
}

// closedGrace is how long a replica may take to learn that its log was closed.
const closedGrace = 2 * sec

// checkClosed checks that no replica says it is ready when the log was closed a while ago and
// no other server is left.
func (s *store) checkClosed() {
	w := s.w
	if s.main().lead().GetClosed() == "" || w.Now-max(s.closedAt, s.aloneAt) < int64(closedGrace) || s.servers[1-s.primary].up || s.slow > 0 || s.flapping > 0 || w.network.Storms > 0 {
		return
	}
	for _, r := range w.replicas {
		if r.Up && !r.Paused && r.slow == 0 && r.status.Ready && !r.client.toOldStore && w.network.Open(r.at, s.main().at) {
			w.checks.violated(check.Violation{Property: check.DurableProperty, At: w.Now, Text: r.Name + " says it is ready although the log was closed: " + s.main().lead().GetClosed()})
		}
	}
}

// jump does what the operator's command does.
func (s *store) jump() {
	v, w := s.main(), s.w
	moved, err := v.jump(registry.Relocation{Actor: "operator", CorrelationID: "jump"})
	if errors.Is(err, errNotBegun) {
		s.beginningLost = true
		return
	}
	if err != nil {
		w.checks.violated(check.Violation{Property: check.NoPanicProperty, At: w.Now, Text: "the operator's jump failed: " + err.Error()})
		return
	}
	w.stats.Jumps++
	w.tracef("", "the operator jumps the fence: what is kept ends at revision %d, and goes on at %d", moved.kept, moved.now)
	s.lossy, s.wiped, s.closedAt, v.past = false, false, never, nil
	s.cutTrail(v)
	w.jumped(moved)
}

// move describes a jump: the revision at which the kept log ends, the revision at which it
// continues, and the first session after the jump.
type move struct {
	kept, now uint64
	session   core.SessionID
	records   []*core.Record // of the jump itself
}

// errNotBegun says that the rest of a log ends before the registry began. The command refuses
// to continue from that.
var errNotBegun = errors.New("the log holds no registry")

// read reads the whole log on a server, as an operator's command does.
func (v *storeServer) read() (reader *external.Reader, err error) {
	reader = external.NewReader(transition.NextProtocol)
	for done := false; !done && err == nil; {
		done, err = reader.Take(v.do(&corestore.Call{Fetch: reader.Next()}))
	}
	return reader, err
}

// jump replaces the log on a server by its content after a jump.
func (v *storeServer) jump(m registry.Relocation) (moved move, err error) {
	reader, err := v.read()
	if err != nil {
		return moved, err
	}
	g, lead, identity := reader.Registry()
	moved.kept = g.Revision()
	m.JumpTo = registry.JumpTo(g.HighestGiven(), 0)
	for _, member := range v.s.w.members {
		if uint64(member.session) >= g.Snapshot().NextSession { // the entry that opened its session was lost
			m.LongestTTL = max(m.LongestTTL, member.ttl)
		}
	}
	for _, e := range v.s.w.electors {
		m.LongestTTL = max(m.LongestTTL, e.ttl)
	}
	g.Relocate(m)
	seq, _ := g.History().Head()
	replace, err := external.Replacement(g, lead, identity, seq)
	if err != nil {
		return moved, err
	}
	if g.ClusterID() == "" {
		return moved, errNotBegun
	}
	call := &corestore.Call{Replace: replace}
	if r := v.checked(&corestore.Client{Cluster: clusterID}, v, call, 0); r.Status != corestore.OK {
		return moved, errors.New(r.Text)
	}
	moved.now, moved.session = g.Revision(), core.SessionID(g.Snapshot().NextSession)
	for _, r := range g.History().Records() {
		if r.Revision > moved.kept {
			moved.records = append(moved.records, r)
		}
	}
	return moved, nil
}

// jumped tells the checkers what was lost: everything after a revision, and no more.
func (w *World) jumped(m move) {
	c, kept := w.checks, m.kept
	c.linearizable.Relocated(w.Now, kept)
	c.chronicle.Relocated(kept)
	c.agreement.Relocated(kept)
	c.exactlyOnce.Relocated(kept)
	c.fences.Relocated(kept)
	w.losses = append(w.losses, revisions{m.kept + 1, m.now - 1})
	c.shadow, c.silence = shadow{}, newSilence()
	w.continuesAt(m.now, m.session)
	for _, r := range m.records {
		// The command has told them. A replica that lost its mark takes them for told already, and
		// may be the first to go on.
		c.told(w.Now, 0, r)
	}
	w.healthChanged()
}

// continuesAt notes the revision and the first session after a jump.
func (w *World) continuesAt(revision uint64, session core.SessionID) {
	w.relocatedAt, w.sessionsFrom = revision, session
	w.health.troubled = max(w.health.troubled, w.Now)
}

// revisions is a range of revisions, both ends included.
type revisions struct{ from, to uint64 }

// lost reports whether the store lost a revision and a jump skipped it. A replica that does
// not know of the jump yet may still show it.
func (w *World) lost(revision uint64) bool {
	return slices.ContainsFunc(w.losses, func(l revisions) bool { return l.from <= revision && revision <= l.to })
}

// relocated reports whether a session is from before an operator's jump. Its leaderships
// ended with the jump. Its member may believe for a while that they have not; so elections
// wait.
func (w *World) relocated(id core.SessionID) bool {
	return id < w.sessionsFrom
}
