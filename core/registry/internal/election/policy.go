package election

import (
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// policy says who may take a shard, and whether a move may start.
type policy interface {
	// chooseWorker holds the election for a pooled shard.
	chooseWorker(b *Ballot, sc *scope) Choice
	// leavesToOthers reports whether the winner of a pooled shard that may still wait leaves it vacant.
	leavesToOthers(s *session, sc *scope, wallNs int64) bool
	// regains reports whether a session is the former owner of a shard, and gets it back whatever its load.
	regains(s *session, sc *scope, wallNs int64) bool
	// SkippedBy selects the sessions that an election passes over.
	SkippedBy(b *Ballot, sc *scope) Exclusion
	// skipped selects the sessions that a scope passes over in the current entry, because a better one outside except can take it.
	skipped(sc *scope, except Exclusion) Exclusion
	// dropsChosenSuccessor reports whether a released scope passes over the session that its handover has chosen.
	dropsChosenSuccessor(s *session, sc *scope, handover *logpb.Ask) bool
	// Admits reports whether a pooled shard may begin to move to a session. m is Planned, Committed, Manual or Assignment.
	Admits(m placement.Move, s *session, sc *scope, wallNs int64) bool
	// AwaitsSuccessor reports whether a Drain or a Shutdown leaves a scope alone until a successor has room for it.
	AwaitsSuccessor(m placement.Move, sc *scope, wallNs int64, successors func() *Ballot) bool
	// drainNamesSuccessor reports whether a drain must name its successor.
	drainNamesSuccessor(s *session, sc *scope) bool
	// KeepsLoading reports whether rebalancing must not interrupt the load of a shard, unless it is surplus (see [Elector.Surplus]).
	KeepsLoading(sc *scope) bool
	// ChooseSuccessor returns the successor for a handover that names none, or nil.
	ChooseSuccessor(sc *scope, successors func() *Ballot) *session
}

// currentPolicy is the policy from protocol 9 on. It delegates to package placement.
type currentPolicy struct{ *Elector }

// Policy returns the policy of the active protocol version.
func (g *Elector) Policy() policy {
	if g.Follows(rule.PlacementPolicy) {
		return currentPolicy{g}
	}
	return policyV8{g}
}
