package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// checks passes what happens in the world to the checkers.
type checks struct {
	w      *World
	stopAt []check.Property
	// light compares only the entries and records of the replicas, not their states, and searches for no linearization.
	// It is for large worlds without readers.
	light   bool
	outline outline // replaces the mirrors if light is set

	violations []check.Violation // the first of each property

	chronicle   *check.Chronicle
	reference   reference
	mirrors     []mirror                   // by replica
	holders     map[string][]*member       // by scope: the members that held it after their latest step
	owners      map[core.SessionID]*member // the members that have sent a keepalive for a session
	heardAt     map[core.SessionID]int64   // when a keepalive last reached a replica
	renewedAt   map[core.SessionID]int64   // when the latest keepalive was sent whose acknowledgement reached the member
	restChanges map[string]bool            // by request id

	shadow   shadow
	loads    loads
	silence  silence
	renewals leaseRenewals
	versions versions
	raises   raises
	ahead    writeAhead
	causes   lossCauses
	overdue  map[deadline]int64 // since when the registrar's wall clock is past each

	storeRules storeRules

	exclusive     *check.ExclusiveLease  // nil when clocks may break their promise
	holder        *check.HolderIsLeader  // likewise
	resurrection  *check.NoResurrection  // likewise
	bounded       *check.BoundedExpiry   // likewise
	sla           *check.ElectionSLA     // likewise
	stable        *check.StableRegistrar // likewise
	fences        *check.FenceMonotonic
	noStaleEffect *check.NoStaleEffect
	agreement     *check.Agreement
	durable       *check.Durable
	exactlyOnce   *check.ExactlyOnce
	liveOnly      *check.LiveSessionOnly
	kept          *check.KeptSession        // nil as bounded is
	splitBrain    *check.SplitBrainReported // likewise, and without gossip
	linearizable  *check.Linearizable
	orderly       *check.OrderlyNodes
	handOver      *check.OrderlyHandOver
	lost          *check.LostForGood
	runOnce       *check.RunOnce

	noStaleAssignment *check.NoStaleAssignment
	owed              map[transition.Move]int64 // since when the registrar should have started each
	vacant            vacancies
}

// expirySlack is what BoundedExpiry allows for network delay and commit in one term. Over an
// external store a call may have been lost just before the healthy term began; it is repeated
// only after its timeout.
func (w *World) expirySlack() time.Duration {
	slack := 500*time.Millisecond + 5*w.scenario.Far.D()
	if w.store != nil {
		slack += w.scenario.electionTimeout()
	}
	return slack
}

func newChecks(w *World, stopAt []check.Property) *checks {
	c := &checks{w: w, stopAt: stopAt, chronicle: check.NewChronicle(), reference: newReference(), heardAt: map[core.SessionID]int64{},
		restChanges: map[string]bool{}, renewedAt: map[core.SessionID]int64{},
		holders: map[string][]*member{}, owners: map[core.SessionID]*member{},
		mirrors: make([]mirror, w.scenario.Replicas+w.scenario.Spares)}
	c.ahead, c.causes, c.silence = newWriteAhead(), newLossCauses(), newSilence()
	c.renewals, c.vacant, c.raises.newTerms = newLeaseRenewals(), vacancies{}, map[uint64]bool{}
	w.probe(probeRuns)
	report := check.Report(c.violated)
	c.fences = check.NewFenceMonotonic(report)
	c.noStaleEffect = check.NewNoStaleEffect(report)
	c.agreement = check.NewAgreement(report, c.chronicle)
	c.durable = check.NewDurable(report, c.chronicle)
	c.exactlyOnce = check.NewExactlyOnce(report)
	c.liveOnly = check.NewLiveSessionOnly(report)
	c.linearizable = check.NewLinearizable(report, 0)
	c.orderly = check.NewOrderlyNodes(report)
	c.handOver = check.NewOrderlyHandOver(report)
	c.lost = check.NewLostForGood(report)
	c.runOnce = check.NewRunOnce(report)
	c.noStaleAssignment = check.NewNoStaleAssignment(report)
	if !w.scenario.Clocks.Beyond {
		c.exclusive = check.NewExclusiveLease(report)
		c.holder = check.NewHolderIsLeader(report)
		c.resurrection = check.NewNoResurrection(report)
	}
	if !w.scenario.exempt() {
		c.bounded = check.NewBoundedExpiry(report, w.scenario.Epsilon, w.expirySlack())
		c.stable = check.NewStableRegistrar(report)
		c.sla = check.NewElectionSLA(report)
		c.kept = check.NewKeptSession(report)
		if w.scenario.Gossip.Every > 0 {
			c.splitBrain = check.NewSplitBrainReported(report, reportWithin)
		}
	}
	return c
}

// violated keeps the first violation of each property, and ends the run if it is one of
// stopAt.
func (c *checks) violated(v check.Violation) {
	for i := range c.violations {
		if c.violations[i].Property == v.Property {
			return
		}
	}
	c.violations = append(c.violations, v)
	if len(c.stopAt) == 0 || slices.Contains(c.stopAt, v.Property) {
		c.w.Over = true
	}
}

// failf reports a violation at this instant. scope may be empty.
func (c *checks) failf(p check.Property, scope, format string, args ...any) {
	c.violated(check.Violation{Property: p, At: c.w.Now, Scope: scope, Text: fmt.Sprintf(format, args...)})
}

// finish runs the last checks at the end of a run.
func (w *World) finish() {
	for _, r := range w.replicas {
		w.observe(r)
		w.checks.booted(w.Now, r)
	}
	for _, s := range w.subscribers {
		s.finish()
	}
	w.checkUnsettled()
	w.checkStarted()
	w.checkSpread()
	w.checkActivated()
	w.checkBackup()
	if w.store != nil {
		w.store.checkTrail()
	}
	w.checks.linearizable.Check()
}
