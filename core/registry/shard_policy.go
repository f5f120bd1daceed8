package registry

import (
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// policy is all that differs between the placement of protocols 7 and 8, and that of later ones. Its methods take any scope, unless
// they say otherwise. They leave a scope that is not pooled to the election rule.
type policy interface {
	electionPolicy
	movePolicy
	reportPolicy
}

// currentPolicy asks package placement.
type currentPolicy struct{ *Registry }

func (g *Registry) policy() policy {
	if g.follows(placementPolicy) {
		return currentPolicy{g}
	}
	return policyV8{g}
}

// electionPolicy says who may take a shard that is vacant, or whose leader is leaving; see shard_election.go.
type electionPolicy interface {
	// chooseWorker holds the election for a pooled shard.
	chooseWorker(b *ballot, sc *scope) choice
	// leavesToOthers reports whether the winner of a pooled shard that may still wait leaves it vacant.
	leavesToOthers(s *session, sc *scope, wallNs int64) bool
	// regains reports whether a session is the former owner of a shard, and gets it back whatever its load.
	regains(s *session, sc *scope, wallNs int64) bool
	// skippedBy selects the sessions that an election passes over.
	skippedBy(b *ballot, sc *scope) exclusion
	// skipped selects the sessions that a scope passes over in the current entry, because a better one outside except can take it.
	skipped(sc *scope, except exclusion) exclusion
	// chooseHeir returns the successor for a handover that names none, or nil.
	chooseHeir(sc *scope) *session
	// dropsHeir reports whether a released scope passes over the session that its handover has chosen.
	dropsHeir(s *session, sc *scope, asked *logpb.Ask) bool
	// candidatesChanged is called when a candidate joins or falls silent.
	candidatesChanged()
}

// movePolicy says whether a move may start, and why not; see shard_move.go.
type movePolicy interface {
	// admits reports whether a pooled shard may begin to move to a session. m is Planned, Committed, Manual or Assignment.
	admits(m placement.Move, s *session, sc *scope, wallNs int64) bool
	// nextStep implements [Registry.NextStep].
	nextStep(plan []*logpb.Transfer, n int, wallNs int64) []*logpb.Transfer
	// stillUseful returns those remaining moves of a plan that do not depend on the ones that were removed.
	stillUseful(moves []*logpb.Transfer, wallNs int64) []*logpb.Transfer
	// awaitsHeir reports whether a Drain or a Shutdown leaves a scope alone until a successor has room for it.
	awaitsHeir(m placement.Move, sc *scope, wallNs int64, heirs func() *ballot) bool
	// drainNames reports whether a drain must name its successor.
	drainNames(s *session, sc *scope) bool
	// keepsLoading reports whether rebalancing must not interrupt the load of a shard, unless that is surplus (shard_surplus.go).
	keepsLoading(sc *scope) bool
	// planLimit returns how many pooled shards like sc one plan may give a reporting session.
	planLimit(f unfit, s *session, sc *scope) int
	// overloads reports whether a pooled shard and the plan's other moves would give a session too large a share.
	overloads(f unfit, s *session, sc *scope) bool
	// rescue plans moves of the shards that hung workers have beyond their first steps, and returns the other scopes.
	rescue(f *forecast, scopes []*scope, failed unfit, move func(leadership)) []*scope
	// heldBack implements [Registry.HeldBack].
	heldBack(s *session, sc *scope, wallNs int64) Obstacle
}

// reportPolicy records how loads and preparations end, which decides when the next try is; see shard_retry.go.
type reportPolicy interface {
	// resumed is called for a new session whose process has lost an earlier one. old is nil if that has expired.
	resumed(s, old *session)
	// loadFailed is called when a session has given a shard up unopened. Call edit before.
	loadFailed(b *ballot, s *session, sc *scope)
	// loadSucceeded is called when a leader reports a shard. Call editSession before.
	loadSucceeded(sc *scope)
	prepareBegan(s *session, sc *scope)
	prepareSucceeded(s *session, sc *scope)
	prepareFailed(s *session)
	// pacesRetries reports whether the registry delays the retries of a scope, so that its workers need not back off.
	pacesRetries(sc *scope) bool
}
