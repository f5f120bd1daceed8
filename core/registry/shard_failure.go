package registry

import (
	"hash/crc32"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
)

// This file counts the failures of reporting workers, and passes them on to their restarts.

// maxFailedWorkers limits the ended sessions whose failures are kept.
const maxFailedWorkers = 1024

func (g *Registry) setFailures(s *session, n uint32) {
	g.editSession(s)
	s.Failures, s.FailedNs, s.SlowestOpenNs = min(n, placement.MaxFailures), g.entry.WallNs, 0
	if n == 0 {
		s.FailedNs = 0
	}
}

func (g *Registry) countFailure(s *session) {
	if n, counts := g.process(s, g.entry.WallNs).NextFailure(); counts {
		g.setFailures(s, n)
	}
}

// countFailedOpen is called when a leader resigns, and reports whether its load has failed. Call edit before.
func (g *Registry) countFailedOpen(sc *scope) (failed bool) {
	asked := sc.Ask != nil && sc.Ask.Preparing == 0 || unixSeconds(g.entry.WallNs) < sc.Hold.GetReelectBefore()
	failed = sc.Opening && !asked && sc.leader.reports(sc)
	if failed && g.worker(sc.leader, sc, g.entry.WallNs).Blamed(sc.OpenFailed) {
		g.setOpenFailed(sc, true)
		g.countFailure(sc.leader)
	}
	return failed
}

// countFailedPrepare counts against the first successor of a handover, unless the shard or its leader may be the cause.
func (g *Registry) countFailedPrepare(sc *scope) {
	s := g.sessions[core.SessionID(sc.Ask.Preparing)]
	if s == nil || !s.reports(sc) || len(sc.Ask.Late) > 0 || sc.leader.Noted {
		return
	}
	g.policy().prepareFailed(s)
}

// lineage identifies a process across restarts. A default name ends in a process id, which it leaves out; shorter numbers are
// taken for those of a StatefulSet. A collision only delays a worker's first shards.
func lineage(s *logpb.Session) uint32 {
	name := s.Process
	if stem := strings.TrimRight(name, "0123456789"); name == "" || len(name)-len(stem) >= 3 {
		name = stem + "@" + s.Address[:strings.LastIndexByte(s.Address, ':')+1]
	}
	return crc32.ChecksumIEEE([]byte(core.ProcessID(s.MemberId, name)))
}

// bequeathFailures passes the failures of a session that is ending to its restart, which may be running already.
func (g *Registry) bequeathFailures(s *session, reason string) {
	if len(s.reported) == 0 && s.Failures == 0 && s.SlowestOpenNs == 0 {
		return
	}
	now := g.entry.WallNs
	w := &logpb.FailedWorker{Lineage: lineage(s.Session), EndedNs: now}
	p := g.process(s, now)
	if p.Failing() {
		w.IfResumed = s.Failures
	}
	if closed := reason == core.ReasonSessionEnded || reason == core.ReasonLapsed; closed || reason == core.ReasonExpired || reason == core.ReasonExited {
		w.IfRestarted = p.FailuresOfRestart(closed, apart(now, max(s.JoinedNs, s.FailedNs)))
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
		g.suspectNextLives(s)
	}
}

func (g *Registry) rememberFailed(w *logpb.FailedWorker) {
	kept := without(g.state.FailedWorkers, func(o *logpb.FailedWorker) bool { return apart(w.EndedNs, o.EndedNs) >= placement.RestartWithin })
	g.state.FailedWorkers = append(slices.Clip(kept[max(0, len(kept)+1-maxFailedWorkers):]), w)
}

// restartOf returns the newest session of the same lineage that joined while the lease of s ran out, or nil.
func (g *Registry) restartOf(s *session) *session {
	ended := g.process(s, g.entry.WallNs)
	for _, id := range slices.Backward(g.members[s.MemberId]) {
		x := g.sessions[id]
		if x.Id > s.Id && len(x.reported) > 0 && ended.RestartedAs(g.process(x, g.entry.WallNs)) &&
			lineage(x.Session) == lineage(s.Session) {
			return x
		}
	}
	return nil
}

// inheritFailures gives a session that begins to report the failures of its process's earlier session.
func (g *Registry) inheritFailures(s *session, latest []*logpb.Stand) {
	if s.Failures > 0 || s.SlowestOpenNs != 0 || !slices.ContainsFunc(latest, (*logpb.Stand).GetReports) {
		return
	}
	var n uint32
	own := lineage(s.Session)
	for _, id := range g.members[s.MemberId] { // it may not have expired yet
		if earlier := g.sessions[id]; earlier.Failures > 0 && g.process(earlier, g.entry.WallNs).Failing() && lineage(earlier.Session) == own {
			n = earlier.Failures
		}
	}
	for _, w := range slices.Backward(g.state.FailedWorkers) {
		if w.Lineage != own || apart(g.entry.WallNs, w.EndedNs) >= placement.RestartWithin {
			continue
		}
		if n = w.IfRestarted; s.Resumed {
			n = w.IfResumed
		}
		g.state.FailedWorkers = without(g.state.FailedWorkers, func(o *logpb.FailedWorker) bool { return o == w })
		break
	}
	if n > 0 {
		g.setFailures(s, n)
	} else if g.followsEarlyDeath(s) {
		g.suspect(s)
	}
}
