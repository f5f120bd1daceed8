package election

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// policyV8 is the policy of protocols 7 and 8. It is frozen, so it has its own copies of the conditions that admit a worker.
type policyV8 struct{ *Elector }

// pausedV8 reports whether a session gets no shards because of a recent failure. The pause doubles from 4 s to 256 s.
func pausedV8(s *session, wallNs int64) bool {
	return s.Failures > 0 && tables.TimeBetween(wallNs, s.FailedNs) < 4*time.Second<<(min(s.Failures, 7)-1)
}

// isRetryingV8 reports whether a session has failed and has no successful load on record.
func isRetryingV8(s *session) bool { return s.Failures > 0 && s.SlowestOpenNs == 0 }

func suspectV8(s *session, wallNs int64) bool {
	return s.Failures == 0 && s.FailedNs != 0 && tables.SessionAge(s.Session, wallNs) < core.Probation
}

func justResumedV8(s *session, wallNs int64) bool {
	return s.Resumed && tables.SessionAge(s.Session, wallNs) < core.ColdStart
}

func (policyV8) chooseWorker(b *Ballot, sc *scope) Choice {
	return b.chooseExcept(sc, b.avoidedFor(sc))
}

func (g policyV8) leavesToOthers(s *session, sc *scope, wallNs int64) bool {
	const firstVacancies = 8
	joined := tables.SessionAge(s.Session, wallNs)
	if joined >= core.ColdStart || g.IsNode(s) || s.Resumed && sc.FormerlyOwnedBy(s) {
		return false
	}
	expected := g.missesOwner(sc) && (s.RegainedShards > 0 || s.Resumed)
	earned := !s.Reports(sc) || g.ShareOf(s, sc).Pending() < firstVacancies || g.Admit(s, sc, wallNs).More > 0
	return expected || !earned || s.Shards >= firstVacancies<<(joined/time.Second)
}

func (policyV8) regains(s *session, sc *scope, wallNs int64) bool {
	return sc.FormerlyOwnedBy(s) && justResumedV8(s, wallNs)
}

func (policyV8) SkippedBy(b *Ballot, sc *scope) Exclusion { return b.lessTrusted(sc) }

func (g policyV8) skipped(sc *scope, except Exclusion) Exclusion {
	return g.lessTrusted(sc, g.Entry.GetWallNs(), except)
}

func (g policyV8) Admits(m placement.Move, s *session, sc *scope, wallNs int64) bool {
	switch m {
	case placement.Manual:
		return g.Admit(s, sc, wallNs).trust <= trustUntried
	case placement.Assignment:
		return !g.atPrepareLimit(s, sc) && (sc.ReceiverID() == s.Id || g.Admit(s, sc, wallNs).More > 0)
	default:
		return true
	}
}

func (g policyV8) AwaitsSuccessor(m placement.Move, sc *scope, wallNs int64, _ func() *Ballot) bool {
	return g.successorsAreBusy(sc, wallNs) || m == placement.Drain && g.successorsAreOnTrial(sc, wallNs)
}

func (g policyV8) drainNamesSuccessor(s *session, sc *scope) bool {
	return g.Admit(s, sc, g.Entry.WallNs).trust == trustUntried
}

// These protocols lack the remaining rules.

func (policyV8) dropsChosenSuccessor(*session, *scope, *logpb.Ask) bool { return false }

func (policyV8) KeepsLoading(*scope) bool { return false }

// The admission rule of protocols 7 and 8, which is frozen. Old entries, unfinished upgrades and direct mode before `store upgrade`
// reach it, and recorded logs guard it. Sessions report nothing in protocol 7.
//
// In each set, a worker may be preparing for or opening as many shards as it has open, and at least
// FirstMoves. After a failure it gets none for a while (see pausedV8), and then starts again with FirstMoves.
//
// A shard whose leader can keep it waits for that room. Any other goes to the candidates with the best trust level, so it is never
// vacant because of this rule.

// FirstMoves is how many shards move to a process before it has served one.
const FirstMoves = 2

// trust ranks the candidates of a shard that needs a leader now. Lower is better.
type trust int

const (
	trustProven   trust = iota // it has opened shards of the set, or reports nothing
	trustUntried               // it has room in its first step, and counts as proven until that is full
	trustDegraded              // it has failed or hangs, but still serves shards of the set
	trustUnproven              // it has not opened any shard of its first step
	trustFailing               // it has failed, and serves none
)

// admission is the answer of the admission rule.
type admission struct {
	More  int      // how many more shards may begin to move to the session
	Why   Obstacle // what limits that
	trust trust
}

// Admit says how many more scopes like sc a session may take at wallNs, and why.
func (g *Elector) Admit(s *session, sc *scope, wallNs int64) admission {
	if !g.AdmitsByReports(s, sc) {
		return admission{g.stepRoom(s, sc, wallNs), ObstacleQueued, trustProven}
	}
	has := g.ShareOf(s, sc)
	a := admission{FirstMoves - has.Pending(), ObstacleOpening, trustUnproven}
	switch {
	case pausedV8(s, wallNs):
		a = admission{0, ObstacleFailing, trustFailing}
	case suspectV8(s, wallNs):
		if a.More -= has.Open(); a.More <= 0 {
			return admission{a.More, ObstacleQueued, trustUnproven}
		}
	case isRetryingV8(s), g.hangs(s, sc, wallNs):
	case has.Open() > 0, sc.FormerlyOwnedBy(s) && (s.Resumed || s.SlowestOpenNs != 0): // only an outage or a cordon has taken its shards
		return admission{max(FirstMoves, has.Open()) - has.Pending(), ObstacleOpening, trustProven}
	}
	if a.More > 0 {
		a.trust = trustUntried
	} else if has.Open() > 0 {
		a.trust = trustDegraded
	}
	return a
}

// bestTrust returns the best trust level, but at best trustUntried, among a shard's responsive candidates outside except. It is
// trustFailing if there are none.
func (g *Elector) bestTrust(sc *scope, wallNs int64, except Exclusion) trust {
	for best := trustUntried; best < trustFailing; best++ {
		if g.HasEligibleCandidate(sc, except.Or(tables.IsUnresponsive).Or(g.worseThan(best, sc, wallNs))) {
			return best
		}
	}
	return trustFailing
}

func (g *Elector) worseThan(limit trust, sc *scope, wallNs int64) Exclusion {
	return func(s *session) bool { return len(s.ReportingSelectors) > 0 && g.Admit(s, sc, wallNs).trust > limit }
}

// lessTrusted selects the sessions that a scope passes over, because a candidate outside except has a better trust level.
func (g *Elector) lessTrusted(sc *scope, wallNs int64, except Exclusion) Exclusion {
	if g.Reporters == 0 || !g.IsPooled(sc) {
		return Nobody
	}
	return g.worseThan(g.bestTrust(sc, wallNs, except), sc, wallNs)
}

// avoidedFor returns the sessions that the election for a scope passes over, because another can take it. A process that is
// just back from an outage has the lowest load, but needs its room for its own shards.
func (b *Ballot) avoidedFor(sc *scope) Exclusion {
	foreign, lessTrusted := b.g.missesOwner(sc), b.lessTrusted(sc)
	avoided := func(s *session) bool {
		return foreign && justResumedV8(s, b.WallNs) || b.Avoided != nil && b.Avoided(s)
	}
	if b.g.HasEligibleCandidate(sc, lessTrusted.Or(tables.IsUnresponsive).Or(avoided)) {
		return lessTrusted.Or(avoided)
	}
	return lessTrusted
}

// lessTrusted is like [Elector.lessTrusted]. In a cold start the unproven workers take part until the deadline, and after it unless
// they are a minority. The first worker to open a shard would otherwise get all that are left.
func (b *Ballot) lessTrusted(sc *scope) Exclusion {
	g := b.g
	if g.Reporters > 0 && sc.LeaderSession == nil && (b.MayWait(sc) || sc.WaitingSinceNs != 0 && !b.mostAreProven(sc)) {
		if worse := g.worseThan(trustUnproven, sc, b.WallNs); g.HasEligibleCandidate(sc, worse.Or(tables.IsUnresponsive)) {
			return worse
		}
		return Nobody
	}
	// A session that cannot win must not exclude the others.
	return g.lessTrusted(sc, b.WallNs, b.cannotWin(sc))
}

// mostAreProven reports whether over half of the responsive candidacies for a shard are those of proven sessions.
func (f *Forecast) mostAreProven(sc *scope) bool {
	lead := 0
	for _, l := range f.g.Candidacies.Matching(sc) {
		for _, x := range l.Candidacies {
			switch {
			case x.Session.Noted:
			case f.g.Admit(x.Session, sc, f.WallNs).trust == trustProven:
				lead++
			default:
				lead--
			}
		}
	}
	return lead > 0
}

// nonSuccessors selects the sessions that a handover without a named successor passes over.
func (g *Elector) nonSuccessors(sc *scope, wallNs int64) Exclusion {
	return g.lessTrusted(sc, wallNs, sc.CannotSucceed).Or(sc.CannotSucceed)
}

// successorsAreOnTrial reports whether a led shard has successors, none of which is proven or untried.
func (g *Elector) successorsAreOnTrial(sc *scope, wallNs int64) bool {
	return g.Reporters > 0 && g.IsPooled(sc) && g.CanMove(sc) && g.bestTrust(sc, wallNs, sc.CannotSucceed) > trustUntried
}

// mayPrepare returns how many more scopes like sc a session may begin to prepare for now.
func (g *Elector) mayPrepare(s *session, sc *scope) int {
	if !g.IsPooled(sc) || !s.Prepares {
		return core.MaxLeads
	}
	return max(8, s.Shards/4) - len(s.Preparing)
}

func (g *Elector) isBusy(s *session, sc *scope) bool { return g.mayPrepare(s, sc) <= 0 }

// successorsAreBusy reports whether a led scope has successors, all of which must first prepare for other scopes.
func (g *Elector) successorsAreBusy(sc *scope, wallNs int64) bool {
	return g.Preparers > 0 && g.CanMove(sc) && !g.CanMoveExcept(sc, g.nonSuccessors(sc, wallNs).Or(func(x *session) bool { return g.isBusy(x, sc) }))
}

// stepRoom returns how many more scopes like sc may begin to move to a session that reports nothing.
func (g *Elector) stepRoom(s *session, sc *scope, wallNs int64) int {
	if !g.IsPooled(sc) || s.Shards >= 32 || tables.SessionAge(s.Session, wallNs) >= core.Probation || g.IsNode(s) {
		return core.MaxLeads
	}
	served := len(core.SortedKeysWhere(s.Leads, func(led *scope) bool {
		return led.IsShard() && tables.TimeBetween(wallNs, led.IssuedWallNs) >= 1500*time.Millisecond
	}))
	return served + max(served, FirstMoves) - s.Shards - g.Incoming[s.Id]
}

func (g policyV8) ChooseSuccessor(sc *scope, successors func() *Ballot) (s *session) {
	if g.CanMove(sc) {
		except := g.nonSuccessors(sc, g.Entry.WallNs)
		s = successors().Best(sc, except).Session
		if s != nil && g.isBusy(s, sc) && !g.successorsAreBusy(sc, g.Entry.WallNs) {
			s = successors().Best(sc, func(x *session) bool { return except(x) || g.isBusy(x, sc) }).Session
		}
	} else if g.Follows(rule.SiblingsPrepare) && !g.State.Forming {
		except := Exclusion(func(x *session) bool { return x == sc.LeaderSession || x.Noted })
		s = successors().Best(sc, except.Or(g.lessTrusted(sc, g.Entry.WallNs, except))).Session
	}
	return s
}

// How protocol 8 treats slow loads. This is frozen, like the admission rule above.
//
// A worker that takes long to open a shard may be slow or hung, and the registry cannot tell which. It keeps its first step
// indefinitely, and is reported to operators.

// muchSlower is how many times longer than another worker a stalled one must take before that worker gets its shards.
const muchSlower = 4

// isStalled reports whether a session has long been opening a shard of the same set as sc.
func (g *Elector) isStalled(s *session, sc *scope, wallNs int64) bool {
	since := g.ShareOf(s, sc).OpeningSince
	return len(since) > 0 && time.Duration(wallNs-since[0]) >= core.SlowOpening
}

// hangs reports whether a session has been stalled for much longer than its slowest load took. The shards that it opened earlier
// then no longer count in its favour, because its database may have gone since.
func (g *Elector) hangs(s *session, sc *scope, wallNs int64) bool {
	return g.isStalled(s, sc, wallNs-muchSlower*s.SlowestOpenNs)
}
