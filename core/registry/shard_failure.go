package registry

import (
	"hash/crc32"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A reporting worker fails if it cannot prepare for a shard, gives one up unopened, or dies with shards soon after its start.
// It then gets no shard for a pause that doubles with each failure. A restart inherits the failures.

const (
	firstPause  = 4 * time.Second
	maxFailures = 7 // a pause of 256 s
	// forgivenAfter is how long a worker must do well before its failures are forgotten.
	forgivenAfter = time.Minute
	// restartWithin is how long the failures of an ended session wait for the next one.
	restartWithin    = 15 * time.Minute
	maxFailedWorkers = 1024
)

func pauseAfter(failures uint32) time.Duration {
	if failures == 0 {
		return 0
	}
	return firstPause << (min(failures, maxFailures) - 1)
}

func pauseLeft(s *logpb.Session, wallNs int64) time.Duration {
	return max(0, pauseAfter(s.Failures)-apart(wallNs, s.FailedNs))
}

func (s *session) pauses(wallNs int64) bool { return pauseLeft(s.Session, wallNs) > 0 }

// retries reports whether a session has opened no shard since it failed.
func (s *session) retries() bool { return s.Failures > 0 && s.SlowestOpenNs == 0 }

// onTrial is like retries, but a shard that was on its way and opens during the pause does not end it.
func (s *session) onTrial(wallNs int64) bool { return s.retries() || s.pauses(wallNs) }

func (g *Registry) setFailures(s *session, n uint32) {
	g.editSession(s)
	s.Failures, s.FailedNs, s.SlowestOpenNs = min(n, maxFailures), g.entry.WallNs, 0
	if n == 0 {
		s.FailedNs = 0
	}
}

func (g *Registry) countFailure(s *session) {
	switch now := g.entry.WallNs; {
	case s.pauses(now): // the shards of one step fail together
	case !s.retries() && apart(now, s.FailedNs) >= pauseAfter(s.Failures)+forgivenAfter:
		g.setFailures(s, 1)
	default:
		g.setFailures(s, s.Failures+1)
	}
}

// countFailedOpen is called when a leader resigns. A shard counts only against the first worker that fails at it, because it
// may be the shard that is broken. That does not excuse a worker that has failed before and serves nothing. Call edit before.
func (g *Registry) countFailedOpen(sc *scope) {
	asked := sc.Ask != nil && sc.Ask.Preparing == 0 || unixSeconds(g.entry.WallNs) < sc.Hold.GetReelectBefore()
	excused := sc.OpenFailed && (!sc.leader.retries() || g.shareOf(sc.leader, sc).open() > 0)
	if sc.Opening && !excused && !asked && sc.leader.reports(sc) {
		sc.OpenFailed = true
		g.countFailure(sc.leader)
	}
}

// countFailedPrepare counts against the first successor of a handover, unless the shard or its leader may be the cause.
func (g *Registry) countFailedPrepare(sc *scope) {
	if s := g.sessions[core.SessionID(sc.Ask.Preparing)]; s != nil && s.reports(sc) && len(sc.Ask.Late) == 0 && !sc.leader.Noted {
		g.countFailure(s)
	}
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

// failuresIfRestarted returns the failures of the next process, if that of an ending session has stopped.
func (s *session) failuresIfRestarted(orderly bool, wallNs int64) uint32 {
	calm := apart(wallNs, max(s.JoinedNs, s.FailedNs))
	tried := s.shards+len(s.preparing) > 0 || s.SlowestOpenNs != 0
	switch {
	case s.shards > 0 && s.SlowestOpenNs == 0 && calm >= forgivenAfter && !orderly: // it has hung until it was killed
		return s.Failures + 1
	case orderly && age(s.Session, wallNs) >= core.Probation, !tried && calm >= forgivenAfter, calm >= pauseAfter(s.Failures)+forgivenAfter:
		return 0
	case !tried:
		return s.Failures
	}
	n := s.Failures + 1
	for n > 1 && n < maxFailures && pauseAfter(n) <= calm { // it must outlive its last life before it is tried again
		n++
	}
	return n
}

// bequeathFailures passes the failures of a session that is ending to its restart, which may be running already.
func (g *Registry) bequeathFailures(s *session, reason string) {
	if len(s.reported) == 0 && s.Failures == 0 && s.SlowestOpenNs == 0 {
		return
	}
	now := g.entry.WallNs
	w := &logpb.FailedWorker{Lineage: lineage(s.Session), EndedNs: now}
	if s.onTrial(now) {
		w.IfResumed = s.Failures
	}
	switch reason {
	case core.ReasonExpired, core.ReasonExited, core.ReasonSessionEnded:
		w.IfRestarted = s.failuresIfRestarted(reason == core.ReasonSessionEnded, now)
	}
	if next := g.restartOf(s); next != nil && reason == core.ReasonExpired && w.IfRestarted+s.Failures > 0 {
		g.setFailures(next, w.IfRestarted)
	} else if w.IfResumed+w.IfRestarted > 0 {
		g.rememberFailed(w)
	}
	if reason == core.ReasonExpired || reason == core.ReasonExited {
		g.suspectNextLives(s)
	}
}

func (g *Registry) rememberFailed(w *logpb.FailedWorker) {
	kept := without(g.state.FailedWorkers, func(o *logpb.FailedWorker) bool { return apart(w.EndedNs, o.EndedNs) >= restartWithin })
	g.state.FailedWorkers = append(slices.Clip(kept[max(0, len(kept)+1-maxFailedWorkers):]), w)
}

// restartOf returns the newest session of the same lineage that joined while the lease of s ran out, or nil.
func (g *Registry) restartOf(s *session) *session {
	for _, id := range slices.Backward(g.members[s.MemberId]) {
		x := g.sessions[id]
		if x.Id > s.Id && !x.Resumed && len(x.reported) > 0 && age(x.Session, g.entry.WallNs) < 2*time.Duration(s.TtlNs) &&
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
		if earlier := g.sessions[id]; earlier.onTrial(g.entry.WallNs) && lineage(earlier.Session) == own {
			n = earlier.Failures
		}
	}
	for _, w := range slices.Backward(g.state.FailedWorkers) {
		if w.Lineage != own || apart(g.entry.WallNs, w.EndedNs) >= restartWithin {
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
