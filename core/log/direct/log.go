// Package direct is not for use outside this module.
// It is the log of direct mode, in which the copies of an application share only a store. There is no
// registrar: each copy appends its own commands, and watches the leases of all. docs/internals/safety.md gives the
// safety argument.
package direct

import (
	"errors"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Log is the log as one copy uses it. The copy makes one fetch at a time, and learns no entry in any other way while that is
// in progress. A reply that lacks a known entry therefore proves a loss.
type Log struct {
	env    *log.Env
	slots  [callKinds]slot
	calls  []store.Call // to be made
	lastID uint64

	// The result of the fetches; see fetch.go.
	end       place         // the newest entry that was fetched or appended
	latest    *store.Reply  // of the latest fetch, without entries and snapshot; nil unless it reached the end of the log
	fetchedAt core.Time     // when the latest successful fetch began
	fetchAt   core.Time     // when to fetch next
	pollAfter time.Duration // see [store.Reply]
	trouble   log.Doubt     // why the log cannot be used, if anything prevents that
	recovery  *recovery     // nil while the replica's registry follows the store

	observer bool // see raise.go

	// What the replica has yet to take.
	restored *registry.Registry
	staged   []log.Entry
	unjudged bool // the keeper has not seen the latest fetch
	grown    bool // an append has added to staged

	applied, term      uint64
	termSeenAt         core.Time
	steward            bool
	keeper             keeper
	sighted            map[core.SessionID]bool // in this term, by this copy; see sighting.go
	tallyAt, talliedAt core.Time               // see tally.go
	// What this copy found when it started.
	firstTerm    uint64
	firstSession core.SessionID // the next id
	// A read is answered by a fetch that begins after it was requested.
	readsWanted, readsAsked []uint64

	// What to append; see append.go.
	decisions  []*logpb.Command // from the latest fetch; valid only right after end
	planned    []*logpb.Command // by the planner; valid only right after end
	replan     bool             // the planner has news
	sent       *store.Entry     // by the latest append
	appendTook time.Duration
	queue      []*logpb.Command
	queued     map[string]bool // by request id
	appendFrom core.Time       // the next append needs a fetch that began at or after this time
	conflicts  int             // appends in a row that another copy overtook
	turns      turns
	openings   map[string]*opening // by request id; see planned.go

	tidyAt, publishAt core.Time // see tidy.go
	authorTidiesUntil core.Time // until then, that is left to the copy whose entry this one has seen arrive
	logBytes          int       // of the entries fetched since the store last dropped any
	first             uint64    // the oldest entry that the store keeps
	snapshotRecord    uint64    // the newest audit record when this copy last wrote, loaded or noticed a snapshot
	checkpoints       uint64
}

// New returns the log of a copy that has just started.
func New(env *log.Env) *Log {
	l := &Log{
		env: env, recovery: &recovery{registry: registry.New(env.Config.MaxVersion)}, keeper: newKeeper(env), queued: map[string]bool{},
		fetchAt: env.Now, fetchedAt: env.Now, appendFrom: env.Now, tidyAt: core.Never, publishAt: core.Never, authorTidiesUntil: env.Now,
		turns: turns{others: map[core.NodeID]granted{}, heldUntil: core.MinTime}, openings: map[string]*opening{},
		tallyAt: core.Never, talliedAt: env.Now, observer: env.Config.Observer,
	}
	for kind := range l.slots {
		l.slots[kind].notBefore = env.Now
	}
	return l
}

// Step handles a reply of the store, or its notice that there is more to read.
func (l *Log) Step(in *log.Input) (log.Progress, error) {
	switch {
	case in.Store != nil:
		return log.Progress{}, l.receive(in.Store)
	case in.Message != nil && in.Message.Written != nil:
		l.fetchAt = l.env.Now
	case in.Replan:
		l.replan = true
	}
	return log.Progress{}, nil
}

// Lead names this copy as the way to the log. Own means that it is a steward, which does a registrar's planning.
func (l *Log) Lead() log.Lead {
	if l.recovery != nil {
		return log.Lead{}
	}
	return log.Lead{Leader: l.env.Config.ID, Term: l.term, Own: l.steward}
}

// ConfirmRead is part of [log.Log].
func (l *Log) ConfirmRead(id uint64) {
	l.readsWanted, l.fetchAt = append(l.readsWanted, id), l.env.Now
}

// HasReady is part of [log.Log].
func (l *Log) HasReady() bool {
	if len(l.staged) > 0 || l.unjudged {
		return true // calls are planned from a registry that has every fetched entry
	}
	l.plan()
	return len(l.calls) > 0
}

// Ready hands out the calls. A copy has nothing to persist.
func (l *Log) Ready(rd *log.Ready) error {
	rd.Calls, l.calls = l.calls, nil
	return nil
}

// Advance returns what the latest fetch brought.
func (l *Log) Advance() (log.Progress, error) {
	p := log.Progress{Lead: l.Lead(), Entries: l.staged, Restored: l.restored}
	if l.restored != nil {
		l.applied = l.end.index
		if l.env.Registry.Revision() == 0 {
			p.ShownTo = l.restored.Revision() // the records are older than this copy
		}
	}
	if l.unjudged {
		for _, id := range l.readsAsked {
			p.Reads = append(p.Reads, log.ReadAnswer{ID: id, Index: l.end.index})
		}
	}
	l.staged, l.restored = nil, nil
	return p, nil
}

// Applied is part of [log.Log].
func (l *Log) Applied(index uint64, out *registry.Outcome) ([]*core.Record, error) {
	l.applied, l.authorTidiesUntil = index, l.env.Now.Add(stewardTidiesAfter)
	l.dequeue(out.Commands)
	l.keeper.noteChanges(out)
	return out.Records, nil
}

// Settled draws the conclusions from a fetch or an append, once the registry has its entries.
func (l *Log) Settled() (*log.Checkpoint, error) {
	if l.grown {
		l.settleAppend()
	}
	if !l.unjudged {
		return nil, nil
	}
	if l.unjudged, l.readsAsked = false, nil; l.readsOnly() {
		return nil, nil
	}
	if l.firstTerm == 0 {
		l.firstTerm, l.firstSession = l.latest.Lead.Term, l.env.Registry.NextSession()
	}
	if term := l.latest.Lead.Term; term != l.term {
		l.term, l.termSeenAt, l.sighted = term, l.env.Now, map[core.SessionID]bool{}
		clear(l.keeper.watched) // the store may have lost later renewals than those that this copy has seen
	}
	l.termSeenAt = min(l.termSeenAt, l.watchedSince(theJump))
	decisions, next := l.keeper.observe(l.fetchedAt, l.termSeenAt, l.latest.Renewals, l.watchedSince, l.endsByClocks)
	l.consultPlanner(true)
	l.decisions = slices.Concat(l.keeperCommands(decisions), l.exitCommands(), l.releaseCommands(), l.idleCommands())
	l.fetchAt = min(l.fetchAt, next)
	l.yieldTurns()
	// Every copy times the wait after a jump, so that a change of steward does not restart it.
	l.steward = l.keeper.ownsOldest() || l.env.Registry.Wait() > 0
	l.scheduleTidying()
	return nil, nil
}

// AppliedTo is part of [log.Log].
func (l *Log) AppliedTo() uint64 { return l.applied }

// Doubtful is part of [log.Log].
func (l *Log) Doubtful() bool { return l.recovery != nil }

// Status is part of [log.Log].
func (l *Log) Status() log.Status {
	s := log.Status{Committed: l.end.index, Checkpoints: l.checkpoints, NotReady: l.trouble}
	if !s.NotReady.Exists() && l.recovery != nil {
		s.NotReady = log.StoreFails.Because("the registry is being read from the store")
		if reason := l.RaiseReason(); reason != "" {
			s.NotReady = log.AwaitsRaise.Because(reason)
		}
	}
	return s
}

// Propose refuses every entry, because a copy composes an entry only when it appends it. Use [Log.Submit].
func (l *Log) Propose([]byte) error { return errors.New("direct mode takes commands, not entries") }

// Tick has nothing to do, because [Log.HasReady] makes the calls that are due.
func (l *Log) Tick() log.Progress { return log.Progress{} }

// TermBegan is when this copy first saw the latest jump.
func (l *Log) TermBegan() core.Time { return l.termSeenAt }

// TermEnded is part of [log.Log]. It and the methods below concern registrars and nodes, of which there are none.
func (l *Log) TermEnded()                {}
func (l *Log) ConfirmLead(uint64)        {}
func (l *Log) NextBeat() core.Time       { return core.Never }
func (l *Log) HandOver(core.NodeID)      {}
func (l *Log) Members() registry.Members { return registry.Members{} }
func (l *Log) Reachable() []uint64       { return nil }
func (l *Log) ChangeNodes() bool         { return false }
