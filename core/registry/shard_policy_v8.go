package registry

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// policyV8 is the policy of protocols 7 and 8. It is frozen, so it has its own copies of the conditions that admit a worker.
type policyV8 struct{ *Registry }

func (s *session) pausedV8(wallNs int64) bool {
	return s.Failures > 0 && apart(wallNs, s.FailedNs) < 4*time.Second<<(min(s.Failures, 7)-1)
}

func (s *session) retriesV8() bool { return s.Failures > 0 && s.SlowestOpenNs == 0 }

func (s *session) suspectV8(wallNs int64) bool {
	return s.Failures == 0 && s.FailedNs != 0 && age(s.Session, wallNs) < core.Probation
}

func (s *session) justResumedV8(wallNs int64) bool {
	return s.Resumed && age(s.Session, wallNs) < core.ColdStart
}

func (policyV8) chooseWorker(b *ballot, sc *scope) choice {
	return b.chooseExcept(sc, b.avoidedFor(sc))
}

func (g policyV8) leavesToOthers(s *session, sc *scope, wallNs int64) bool {
	const firstVacancies = 8
	joined := age(s.Session, wallNs)
	if joined >= core.ColdStart || g.isNode(s) || s.Resumed && sc.ownedBy(s) {
		return false
	}
	expected := g.missesOwner(sc) && (s.regained > 0 || s.Resumed)
	earned := !s.reports(sc) || g.shareOf(s, sc).pending() < firstVacancies || g.admit(s, sc, wallNs).more > 0
	return expected || !earned || s.shards >= firstVacancies<<(joined/time.Second)
}

func (policyV8) regains(s *session, sc *scope, wallNs int64) bool {
	return sc.ownedBy(s) && s.justResumedV8(wallNs)
}

func (policyV8) skippedBy(b *ballot, sc *scope) exclusion { return b.unearned(sc) }

func (g policyV8) skipped(sc *scope, except exclusion) exclusion {
	return g.unearned(sc, g.entry.GetWallNs(), except)
}

func (g policyV8) admits(m placement.Move, s *session, sc *scope, wallNs int64) bool {
	switch m {
	case placement.Manual:
		return g.admit(s, sc, wallNs).standing <= untried
	case placement.Assignment:
		return !g.preparesEnough(s, sc) && (sc.receiver() == s.Id || g.admit(s, sc, wallNs).more > 0)
	default:
		return true
	}
}

func (g policyV8) awaitsHeir(m placement.Move, sc *scope, wallNs int64, _ func() *ballot) bool {
	return g.heirsAreBusy(sc, wallNs) || m == placement.Drain && g.heirsAreOnTrial(sc, wallNs)
}

func (g policyV8) drainNames(s *session, sc *scope) bool {
	return g.admit(s, sc, g.entry.WallNs).standing == untried
}

func (g policyV8) prepareFailed(s *session) { g.countFailure(s) }

// These protocols lack the remaining rules.

func (policyV8) dropsHeir(*session, *scope, *logpb.Ask) bool { return false }
func (policyV8) keepsLoading(*scope) bool                    { return false }
func (policyV8) overloads(unfit, *session, *scope) bool      { return false }
func (policyV8) pacesRetries(*scope) bool                    { return false }
func (policyV8) candidatesChanged()                          {}
func (policyV8) resumed(_, _ *session)                       {}
func (policyV8) loadFailed(*ballot, *session, *scope)        {}
func (policyV8) loadSucceeded(*scope)                        {}
func (policyV8) prepareBegan(*session, *scope)               {}
func (policyV8) prepareSucceeded(*session, *scope)           {}

func (policyV8) stillUseful(moves []*logpb.Transfer, _ int64) []*logpb.Transfer { return moves }
