package registry

import (
	"fmt"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A session that expires with more shards than its entry may vacate still ends at once. The remaining shards are orphans: they
// name it as their leader until a batch records their expiry and elects their successors. Its lease is over, so nobody acts under
// those fences, and to readers it looks like a dead leader with a longer TTL. An orphan has no handover, runs no job and is not opening.

// maxEndedBytes limits the ended sessions in a snapshot. A session that does not fit leaves no orphans.
const maxEndedBytes = 4 << 20

func (s *scope) orphaned() bool { return s.leader != nil && s.leader.Ended != nil }

// Orphans returns how many shards are queued with an expired leader. [Registry.Count] takes them for led.
func (g *Registry) Orphans() (n int) {
	for _, s := range g.state.EndedSessions {
		n += len(g.ended[core.SessionID(s.Id)].leads)
	}
	return n
}

// endLeaderships vacates the scopes of a session that has ended, or makes orphans of them.
func (g *Registry) endLeaderships(s *session, kind core.EventKind, reason string) {
	mayOrphan := kind == core.EventExpired && reason != core.ReasonMoved && g.endedBytes < maxEndedBytes
	for _, id := range core.SortedKeys(s.leads) {
		sc := s.leads[id]
		retiring := sc.retiring()
		if mayOrphan && !retiring && !sc.cordoned && !g.mustNotDisturb(sc) && g.queues(sc, &g.vacatedShards) {
			g.orphan(sc)
		} else if g.vacate(sc, kind, reason); retiring {
			g.remove(sc)
		}
	}
	if len(s.leads) == 0 {
		return
	}
	s.Session = cloneSession(s.Session)
	s.Stands, s.Noted = nil, true
	s.Ended = &logpb.SessionEnd{Reason: reason, WallNs: g.entry.WallNs, SilentNs: g.silence(s), CorrelationId: g.command.CorrelationId, Actor: g.command.Actor}
	g.addEnded(s)
}

func (g *Registry) orphan(sc *scope) {
	g.edit(sc)
	g.trackOutage(sc, true)
	g.countShare(sc, -1)
	sc.countShard(-1)
	g.rememberOwner(sc, core.EventExpired)
	sc.Opening, sc.Leaving = false, false
	sc.countShard(1)
	g.countShare(sc, 1)
	delete(g.leaving, sc.Spec.Id)
	if sc.Ask != nil {
		g.setAsk(sc, nil)
	}
}

func (g *Registry) addEnded(s *session) {
	g.ended[s.id()] = s
	g.endedBytes += proto.Size(s.Session)
	g.state.EndedSessions = slices.Insert(g.state.EndedSessions, findSession(g.state.EndedSessions, s.Id), s.Session)
}

// expireOrphan vacates a scope if it is an orphan. The record is the one that the end of the session would have made.
func (g *Registry) expireOrphan(sc *scope) {
	if !sc.orphaned() {
		return
	}
	s, command := sc.leader, g.command
	g.command = &logpb.Command{CorrelationId: s.Ended.CorrelationId, Actor: s.Ended.Actor}
	g.vacate(sc, core.EventExpired, s.Ended.Reason)
	g.command, sc.VacantSinceNs = command, s.Ended.WallNs
	if len(s.leads) == 0 {
		at := findSession(g.state.EndedSessions, s.Id)
		g.state.EndedSessions = slices.Delete(g.state.EndedSessions, at, at+1)
		g.endedBytes -= proto.Size(s.Session)
		delete(g.ended, s.id())
	}
}

func (g *Registry) expireAllOrphans() {
	for _, id := range core.SortedKeys(g.ended) {
		for _, name := range core.SortedKeys(g.ended[id].leads) {
			g.expireOrphan(g.scopes[name])
		}
	}
}

// silence returns for how many nanoseconds a leader whose leadership ends has been silent, as far as that is known.
func (g *Registry) silence(leader *session) int64 {
	if leader != nil && leader.Ended != nil {
		return leader.Ended.SilentNs + max(g.entry.WallNs-leader.Ended.WallNs, 0)
	}
	// The command concerns only the leader's session.
	return g.command.GetKeeper().GetSilentNs() + g.command.GetOpenSession().GetReplacedSilentNs()
}

func (g *Registry) restoreEnded(ended []*logpb.Session) error {
	for _, p := range ended {
		s := newSession(p)
		if p.Ended == nil || p.Id >= g.state.NextSession || g.sessions[s.id()] != nil || g.ended[s.id()] != nil {
			return fmt.Errorf("the snapshot lists session %d as ended, but it is live, is listed twice or was never opened", p.Id)
		}
		g.addEnded(s)
	}
	return nil
}
