package transition

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

// checkReports checks that a shard is opening from the election of a reporting leader until that leader's report.
func (s *Step) checkReports() {
	for _, sc := range s.After.Scopes {
		had, opening := s.Before.scope(sc.Spec.Id), false
		switch {
		case s.After.orphaned(sc):
			continue
		case sc.Leader == 0:
		case sc.Fence != had.GetFence():
			opening = reports(s.After.leader(sc), sc)
		default:
			opening = had.Opening && !s.reported(had)
			s.want(opening == had.Opening || !s.Before.pooled(had) || s.After.leader(sc).HasOpened, sc.Spec.Id, "forgets that a worker has opened a shard")
		}
		s.want(sc.Opening == opening, sc.Spec.Id, "is wrong about whether %s is open", sc.Spec.Id)
		s.want(sc.Leader == 0 || opening || !sc.OpenFailed, sc.Spec.Id, "still takes %s for broken", sc.Spec.Id)
	}
}

// checkFailures checks that a resignation counts as a failure if and only if it shows one, and that the pauses grow.
func (s *Step) checkFailures(c *logpb.Resign) {
	had, x := s.Before.session(c.Session), s.After.session(c.Session)
	if had == nil || x == nil {
		return
	}
	failed := !s.paused(had) && slices.ContainsFunc(s.Before.Scopes, func(sc *logpb.Scope) bool { return reports(had, sc) && s.failsAt(c, sc) })
	right := x.Failures == had.Failures && x.FailedNs == had.FailedNs
	if failed {
		right = x.FailedNs == s.WallNs && onRetry(x) && (x.Failures == min(had.Failures+1, 7) || x.Failures == 1 && !onRetry(had))
	}
	outageEnds := slices.ContainsFunc(s.Before.Scopes, func(sc *logpb.Scope) bool { return sc.Retries > 0 && s.reported(sc) })
	if !right && (!outageEnds || x.Failures > 0) {
		s.Fail(check.AdmissionProperty, "", "at revision %d, {%v} turns the session {%v} into {%v}", s.After.Revision, c, had, x)
	}
}

// failsAt reports whether a worker is the first that gives a shard up unopened and unasked.
// A late renewal counts only if it is the second in a row.
func (s *Step) failsAt(c *logpb.Resign, sc *logpb.Scope) bool {
	if sc.Ask.GetPreparing() == c.Session {
		return false
	}
	if c.Lapsed {
		return sc.Leader == c.Session && includes(c.GivenUp, sc) && sc.Opening && s.lapsesAgain(sc)
	}
	asked := sc.Ask != nil && sc.Ask.Preparing == 0 || held(sc.Hold.GetReelectBefore(), s.WallNs)
	return sc.Leader == c.Session && includes(c.GivenUp, sc) && sc.Opening && !asked && (!sc.OpenFailed || s.keepsFailing(c, sc))
}

// keepsFailing reports whether a worker has failed before, and serves no shard of the set when it gives this one up.
func (s *Step) keepsFailing(c *logpb.Resign, sc *logpb.Scope) bool {
	earlier := c.GivenUp[:slices.IndexFunc(c.GivenUp, func(l *logpb.Leadership) bool { return l.Scope == sc.Spec.Id })]
	return onRetry(s.Before.leader(sc)) && s.Before.countShards(func(o *logpb.Scope) bool {
		return o.Leader == sc.Leader && sameSet(o, sc) && !o.Opening && !includes(earlier, o)
	}) == 0
}

// checkHangRemembered checks that a worker which expires without having opened any of its shards leaves a failure to its restart.
func (s *Step) checkHangRemembered(id uint64) {
	x := s.Before.session(id)
	if s.After.session(id) != nil || !reportsAny(x) || x.SlowestOpenNs != 0 ||
		s.Before.countShards(func(sc *logpb.Scope) bool { return sc.Leader == id && sc.Opening }) == 0 {
		return
	}
	if !slices.ContainsFunc(s.After.FailedWorkers, func(w *logpb.FailedWorker) bool { return w.EndedNs == s.WallNs && w.IfRestarted > x.Failures }) &&
		!slices.ContainsFunc(s.After.Sessions, func(next *logpb.Session) bool { return next.FailedNs == s.WallNs && s.paused(next) }) {
		s.Fail(check.AdmissionProperty, "", "revision %d forgets that {%v} opened none of its shards", s.After.Revision, x)
	}
}

// longUnopened reports whether operators must be told about a shard at a wall time.
func longUnopened(sc *logpb.Scope, wallNs int64) bool {
	return sc.Opening && time.Duration(wallNs-sc.IssuedWallNs) >= core.SlowOpening
}

// workers checks what operators are told about workers that do not open their shards.
func (q queries) workers() {
	var named []string
	for _, w := range q.g.TroubledWorkers(len(q.After.Sessions), q.WallNs) {
		for _, id := range w.Unopened {
			named = append(named, id)
			q.answer("TroubledWorkers for "+id, w.MemberID, q.After.leader(q.After.scope(id)).GetMemberId())
		}
	}
	slices.Sort(named)
	q.answer("TroubledWorkers", named, q.After.scopesWhere(func(sc *logpb.Scope) bool { return longUnopened(sc, q.WallNs) }))
}
