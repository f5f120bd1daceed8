package apply

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file counts the failures of reporting workers, and passes them on to their restarts.

// maxFailedWorkers limits the ended sessions whose failures are kept.
const maxFailedWorkers = 1024

func (g *Machine) setFailures(s *session, n uint32) {
	g.EditSession(s)
	s.Failures, s.FailedNs, s.SlowestOpenNs = min(n, placement.MaxFailures), g.Entry.WallNs, 0
	if n == 0 {
		s.FailedNs = 0
	}
}

func (g *Machine) countFailure(s *session) {
	if n, counts := g.ProcessFacts(s, g.Entry.WallNs).NextFailure(); counts {
		g.setFailures(s, n)
	}
}

// countFailedOpen is called when a leader resigns, and reports whether its load has failed. Call EditScope first.
func (g *Machine) countFailedOpen(sc *scope) (failed bool) {
	requested := sc.Ask != nil && sc.Ask.Preparing == 0 || tables.UnixSeconds(g.Entry.WallNs) < sc.Hold.GetReelectBefore()
	failed = sc.Opening && !requested && sc.LeaderSession.Reports(sc)
	if failed && g.WorkerFacts(sc.LeaderSession, sc, g.Entry.WallNs).Blamed(sc.OpenFailed) {
		g.setOpenFailed(sc, true)
		g.countFailure(sc.LeaderSession)
	}
	return failed
}

// countFailedPrepare counts against the first successor of a handover, unless the shard or its leader may be the cause.
func (g *Machine) countFailedPrepare(sc *scope) {
	s := g.Sessions[core.SessionID(sc.Ask.Preparing)]
	if s == nil || !s.Reports(sc) || len(sc.Ask.Late) > 0 || sc.LeaderSession.Noted {
		return
	}
	g.reportPolicy().prepareFailed(s)
}

// lineage identifies a process across restarts. It leaves out the process id that ends a default name; shorter numbers are
// treated as StatefulSet ordinals. A collision only delays a worker's first shards.
func lineage(s *logpb.Session) uint32 {
	name := s.Process
	if stem := strings.TrimRight(name, "0123456789"); name == "" || len(name)-len(stem) >= 3 {
		name = stem + "@" + s.Address[:strings.LastIndexByte(s.Address, ':')+1]
	}
	return crc32.ChecksumIEEE([]byte(core.ProcessID(s.MemberId, name)))
}

// passFailuresToRestart passes the failures of a session that is ending to its restart, which may be running already.
func (g *Machine) passFailuresToRestart(s *session, reason string) {
	if len(s.ReportingSelectors) == 0 && s.Failures == 0 && s.SlowestOpenNs == 0 {
		return
	}
	now := g.Entry.WallNs
	w := &logpb.FailedWorker{Lineage: lineage(s.Session), EndedNs: now}
	p := g.ProcessFacts(s, now)
	if p.Failing() {
		w.IfResumed = s.Failures
	}
	if closed := reason == core.ReasonSessionEnded || reason == core.ReasonLapsed; closed || reason == core.ReasonExpired || reason == core.ReasonExited {
		w.IfRestarted = p.FailuresOfRestart(closed, tables.TimeBetween(now, max(s.JoinedNs, s.FailedNs)))
	}
	var next *session
	if reason == core.ReasonExpired && w.IfRestarted+s.Failures > 0 {
		next = g.restartOf(s)
	}
	if next != nil {
		g.setFailures(next, w.IfRestarted)
	} else if w.IfResumed+w.IfRestarted > 0 {
		g.rememberFailed(w)
	}
	if reason == core.ReasonExpired || reason == core.ReasonExited {
		g.suspectRestarts(s)
	}
}

func (g *Machine) rememberFailed(w *logpb.FailedWorker) {
	kept := tables.Without(g.State.FailedWorkers, func(o *logpb.FailedWorker) bool {
		return tables.TimeBetween(w.EndedNs, o.EndedNs) >= placement.RestartWithin
	})
	g.State.FailedWorkers = append(slices.Clip(kept[max(0, len(kept)+1-maxFailedWorkers):]), w)
}

// restartOf returns the newest session of the same lineage that joined while the lease of s ran out, or nil.
func (g *Machine) restartOf(s *session) *session {
	ended := g.ProcessFacts(s, g.Entry.WallNs)
	for _, id := range slices.Backward(g.SessionsByMember[s.MemberId]) {
		x := g.Sessions[id]
		if x.Id > s.Id && len(x.ReportingSelectors) > 0 && ended.RestartedAs(g.ProcessFacts(x, g.Entry.WallNs)) &&
			lineage(x.Session) == lineage(s.Session) {
			return x
		}
	}
	return nil
}

// inheritFailures gives a session that begins to report the failures of its process's earlier session.
func (g *Machine) inheritFailures(s *session, added []*logpb.Stand) {
	if s.Failures > 0 || s.SlowestOpenNs != 0 || !slices.ContainsFunc(added, (*logpb.Stand).GetReports) {
		return
	}
	var n uint32
	own := lineage(s.Session)
	for _, id := range g.SessionsByMember[s.MemberId] { // it may not have expired yet
		if earlier := g.Sessions[id]; earlier.Failures > 0 && g.ProcessFacts(earlier, g.Entry.WallNs).Failing() && lineage(earlier.Session) == own {
			n = earlier.Failures
		}
	}
	for _, w := range slices.Backward(g.State.FailedWorkers) {
		if w.Lineage != own || tables.TimeBetween(g.Entry.WallNs, w.EndedNs) >= placement.RestartWithin {
			continue
		}
		if n = w.IfRestarted; s.Resumed {
			n = w.IfResumed
		}
		g.State.FailedWorkers = tables.Without(g.State.FailedWorkers, func(o *logpb.FailedWorker) bool { return o == w })
		break
	}
	if n > 0 {
		g.setFailures(s, n)
	} else if g.followsEarlyDeath(s) {
		g.markSuspect(s)
	}
}

// A worker that keeps dying may restart under a new name each time. So when a worker dies on probation with shards, the next
// processes of its member are suspects: they keep to their first steps until their own probation ends.
//
// That is not a failure. A suspect has a FailedNs but no Failures, and its member has a FailedWorker without failures.

func memberLineage(s *session) uint32 { return crc32.ChecksumIEEE([]byte(s.MemberId)) }

func (g *Machine) markSuspect(s *session) {
	if s.Failures == 0 && !s.Resumed && len(s.ReportingSelectors) > 0 {
		g.EditSession(s)
		s.FailedNs = g.Entry.WallNs
	}
}

// suspectRestarts is called when a reporting worker has died.
func (g *Machine) suspectRestarts(dead *session) {
	next := g.PossibleRestarts(dead, g.Entry.WallNs)
	if next == nil || dead.Shards == 0 {
		return
	}
	for _, id := range g.SessionsByMember[dead.MemberId] {
		if s := g.Sessions[id]; next(s) {
			g.markSuspect(s)
		}
	}
	w := &logpb.FailedWorker{Lineage: memberLineage(dead), EndedNs: g.Entry.WallNs}
	g.State.FailedWorkers = tables.Without(g.State.FailedWorkers, func(o *logpb.FailedWorker) bool { return o.Lineage == w.Lineage })
	g.rememberFailed(w)
}

// followsEarlyDeath reports whether a worker of the same member has just died on probation.
func (g *Machine) followsEarlyDeath(s *session) bool {
	member := memberLineage(s)
	return slices.ContainsFunc(g.State.FailedWorkers, func(w *logpb.FailedWorker) bool {
		return w.Lineage == member && tables.TimeBetween(g.Entry.WallNs, w.EndedNs) < placement.SuspectWithin
	})
}

// reportPolicy records how loads and preparations end.
type reportPolicy interface {
	// resumed is called for a new session whose process has lost an earlier one. old is nil if that has expired.
	resumed(s, old *session)
	// loadFailed is called when a session has released a shard without opening it. Call EditScope first.
	loadFailed(b *election.Ballot, s *session, sc *scope)
	// loadSucceeded is called when a leader reports a shard. Call EditSession first.
	loadSucceeded(sc *scope)
	prepareBegan(s *session, sc *scope)
	prepareSucceeded(s *session, sc *scope)
	prepareFailed(s *session)
	// candidatesChanged is called when a candidate joins, or the keeper decides about its session.
	candidatesChanged()
}

func (g *Machine) reportPolicy() reportPolicy {
	if g.Follows(rule.PlacementPolicy) {
		return currentReports{g}
	}
	return reportsV8{g}
}

// currentReports is the reportPolicy from [rule.PlacementPolicy] on.
type currentReports struct{ *Machine }

// resumed assumes that a process is healthy if its earlier session has expired, because nothing is known about it then.
func (currentReports) resumed(s, old *session) { s.HasOpened = old == nil || old.EverOpened() }

// loadFailed lets a member that backs off pace its own retries.
func (g currentReports) loadFailed(b *election.Ballot, s *session, sc *scope) {
	if !g.IsPooled(sc) {
		return
	}
	g.EditSession(s)
	s.OpenFailedNs = b.WallNs
	if p := b.ElectionPool(sc); !sc.IsBackingOff(s) && !p.RetriesAtOnce(p.WorkerFacts(s)) {
		sc.AwaitsRetry, sc.Retries = true, min(sc.Retries+1, placement.MaxRetries)
	}
}

// loadSucceeded forgets the worker's failures if the shard had to wait for a retry, because an outage has then ended.
func (g currentReports) loadSucceeded(sc *scope) {
	s := sc.LeaderSession
	if sc.Retries > 0 && s.OpenFailedNs != 0 && s.Failures > 0 {
		g.setFailures(s, 0)
	}
	s.HasOpened, s.OpenFailedNs, s.Unprepared = true, 0, false
}

func (g currentReports) prepareBegan(s *session, sc *scope) {
	if !s.Unprepared && g.IsPooled(sc) && s.Reports(sc) {
		g.EditSession(s)
		s.Unprepared = true
	}
}

func (g currentReports) prepareSucceeded(s *session, sc *scope) {
	if (s.Unprepared || s.FailedPrepares > 0) && g.IsPooled(sc) {
		g.EditSession(s)
		s.Unprepared, s.FailedPrepares, s.PrepareFailedNs = false, 0, 0
	}
}

// prepareFailed counts once for the shards of one step, which fail together.
func (g currentReports) prepareFailed(s *session) {
	if g.PauseLeft(s, g.Entry.WallNs) == 0 {
		g.EditSession(s)
		s.FailedPrepares, s.PrepareFailedNs = min(s.FailedPrepares+1, placement.MaxFailures), g.Entry.WallNs
	}
}

// candidatesChanged discards the ballot for successors, which does not notice the change.
func (g currentReports) candidatesChanged() { g.successors = nil }

// reportsV8 is the reportPolicy of protocol 8 and earlier.
type reportsV8 struct{ *Machine }

func (g reportsV8) prepareFailed(s *session) { g.countFailure(s) }

func (reportsV8) candidatesChanged() {}

func (reportsV8) resumed(_, _ *session) {}

func (reportsV8) loadFailed(*election.Ballot, *session, *scope) {}

func (reportsV8) loadSucceeded(*scope) {}

func (reportsV8) prepareBegan(*session, *scope) {}

func (reportsV8) prepareSucceeded(*session, *scope) {}
