package sim

import (
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// turned is called after each turn of a replica.
func (w *World) turned(r *replica) {
	w.observe(r)
	had := r.status
	w.checkNodes(r)
	r.status = r.core.Status()
	if w.nodes.unsaved && r.status.IsRegistrar {
		w.nodes.unsaved = false
		w.backupOf(r)
	}
	r.checkEvidenceHeeded()
	w.checkUnserved(r)
	w.nemesis.disturbBootstrap(r)
	w.workload.disturbFirstStart(r)
	if r.status.IsRegistrar && (!had.IsRegistrar || had.RaftTerm != r.status.RaftTerm) {
		w.tookOver(r)
	}
	if r.status.SnapshotInstalls > had.SnapshotInstalls {
		w.probePending("a received snapshot", r.core.Registry())
	}
	w.Digest.Words(uint64(r.id), r.status.RaftTerm, r.status.Applied, r.status.Committed)
	if had.IsRegistrar != r.status.IsRegistrar || had.TermOpen != r.status.TermOpen || had.RaftTerm != r.status.RaftTerm {
		w.tracef(r.Name, "registrar: %v, term open: %v, term %d", r.status.IsRegistrar, r.status.TermOpen, r.status.RaftTerm)
		if r.status.TermOpen && !had.TermOpen {
			w.stats.Terms++
			w.healthChanged()
			w.termOpened(r)
		}
		w.healthChanged()
	}
	for _, s := range w.subscribers {
		s.turned(r)
	}
}

func (c *checks) told(at int64, replica core.NodeID, r *core.Record) {
	if c.w.lost(r.Revision) {
		return
	}
	fresh := c.agreement.Record(at, replica, r)
	c.fences.Record(at, r)
	if fresh {
		c.exactlyOnce.Record(at, r)
		c.checkCause(r)
		c.noStaleAssignment.Record(at, c.chronicle.Records())
		c.w.count(r)
		c.liveOnly.Record(at, r)
		c.handOver.Record(at, r)
		if c.w.scenario.Spares > 0 {
			c.nodeRecord(at, r)
			if core.EventKind(r.Kind) == core.EventRegistrarMoved { // which is retried for that long
				c.w.health.handedOver = at + int64(c.w.scenario.electionWindow())
			}
		}
		if !c.light {
			c.linearizable.Told(at, r, c.chronicle.Term(r.Revision))
		}
		if r.Reason == core.ReasonSuspected {
			c.w.leaderSuspected(r)
		}
		if core.EventKind(r.Kind) == core.EventSplitBrain && c.splitBrain != nil {
			c.splitBrain.Told(r)
		}
		if c.w.trace != nil { // the arguments would allocate for every record
			c.w.tracef(r.Scope, "%s %s session %d fence %d at %d.%d (%s)", core.EventKind(r.Kind), r.Scope, r.Session, r.Fence, r.Revision, r.Ordinal, r.Reason)
		}
	}
}

// count adds a new record to the statistics and the probes.
func (w *World) count(r *core.Record) {
	if core.EventKind(r.Kind) == core.EventScopeRetired {
		w.workload.retirements[r.Scope]++
	}
	w.probeRecord(r)
	w.probePlacement(r)
	w.stats.record(r)
}

func (c *checks) stored(at int64, replica core.NodeID, last, r *core.Record) {
	c.durable.Stored(at, replica, last, r)
	c.told(at, replica, r)
}

// booted checks the audit trail on a replica's disk when its process starts.
func (c *checks) booted(at int64, r *replica) {
	var newest uint64
	if r.disk.last != nil {
		newest = r.disk.last.Seq
	}
	c.durable.Trail(at, r.id, newest, r.disk.auditedTo)
	if !c.light && !c.mirrors[r.id-1].intact() {
		r.misused("has modified a scope, session or reply that earlier snapshots share")
	}
}

func (c *checks) sent(id core.SessionID, number uint64, s core.Time, ttl time.Duration, clock check.Clock) {
	if c.resurrection != nil {
		c.resurrection.Sent(id, number, s, ttl, c.w.scenario.Epsilon, clock)
	}
}

func (c *checks) acknowledged(at int64, id core.SessionID, number uint64) {
	if c.resurrection != nil {
		c.resurrection.Acknowledged(at, id, number)
	}
}

func (c *checks) heard(at int64, id core.SessionID) {
	c.heardAt[id] = at
	if c.bounded != nil {
		c.bounded.Heard(at, id)
	}
}

func (c *checks) answered(at int64, requestID string, r *core.Result) {
	if c.w.lost(r.Revision) {
		return
	}
	c.exactlyOnce.Answered(at, requestID, r)
	c.acknowledgedCommand(at, requestID, r)
}

// noteRestChanges remembers which of a member's requests begin or end a rest.
func (c *checks) noteRestChanges(messages []core.MemberMessage) {
	for _, m := range messages {
		if r := m.Command.GetResign(); len(r.GetRests())+len(r.GetReady()) > 0 {
			c.restChanges[m.Command.RequestId] = true
		}
	}
}

// answeredMember handles the reply to a member. The opening of a session and a change of rests must always get
// the same reply. Other commands of members have a number or a fence, and do nothing when
// they are repeated after their reply was forgotten.
func (c *checks) answeredMember(at int64, requestID string, r *core.Result) {
	if c.w.lost(r.Revision) {
		return
	}
	if strings.HasPrefix(requestID, overstepping) && r.Revision != 0 {
		c.failf(check.RefusalProperty, "", "an operator's command reached the log through a member's connection")
	}
	if r.Session != 0 || c.restChanges[requestID] {
		c.exactlyOnce.Answered(at, requestID, r)
	}
	c.acknowledgedCommand(at, requestID, r)
}

func (c *checks) acknowledgedCommand(at int64, requestID string, r *core.Result) {
	if core.Code(r.Code) == core.CodeOK && r.Revision > 0 {
		c.durable.Acknowledged(at, requestID, r)
	}
}

// halted is called when a replica stopped by itself. If it could not apply an entry that
// another replica applied in another form, that is a violation of Agreement.
func (w *World) halted(r *replica, err error) {
	if r.core != nil {
		if e := r.entry(r.core.Registry().Revision() + 1); e != nil && w.checks.chronicle.Has(e.GetIndex()) {
			w.checks.agreement.Applied(w.Now, r.id, e)
		}
	}
	w.checks.violated(check.Violation{Property: check.NoPanicProperty, At: w.Now, Text: r.Name + " halted: " + err.Error()})
}

// watcher implements [kernel.Watcher].
type watcher struct{ w *World }

func (k watcher) CrashedAtPort(p *process) {
	k.w.stats.Crashes++
	k.w.tracef(p.Name, "crashes at a port call")
}

func (k watcher) Spun(p *process) {
	k.w.checks.failf(check.NoSpinProperty, "", "%s took %d turns within %v: its deadline stays in the past",
		p.Name, kernel.MaxTurns, kernel.SpinWindow)
	k.w.Over = true // otherwise the run would never end
}

func (k watcher) Panicked(p *process, what, stack string) {
	k.w.checks.failf(check.NoPanicProperty, "", "%s panicked: %s\n%s", p.Name, what, stack)
}
