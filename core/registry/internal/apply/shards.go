package apply

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/internal/placement"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file tracks what only shards have: reports of opening, former owners, waits for a worker, batches and orphans.

// markJoined records that a session joins: at its first candidacy for more than one scope. Call EditSession first.
func (g *Machine) markJoined(s *session, candidacies []*logpb.Stand) {
	if g.Follows(rule.ShardsInSteps) && s.JoinedNs == 0 && slices.ContainsFunc(candidacies, func(st *logpb.Stand) bool { return st.Selector.GetId() == "" }) {
		s.JoinedNs = g.Entry.WallNs
	}
}

// A candidacy can promise reports. Each shard that it wins is then opening until its leader says that it serves it. A report
// leaves no record, so routers and other readers of events never see it.

func (g *Machine) markOpened(c *logpb.Resign) {
	for _, l := range c.Opened {
		sc := g.Opening[l.Scope]
		if sc == nil || sc.Leader != c.Session || sc.Fence != l.Fence {
			continue
		}
		g.EditSession(sc.LeaderSession)
		g.reportPolicy().loadSucceeded(sc)
		sc.LeaderSession.SlowestOpenNs = max(sc.LeaderSession.SlowestOpenNs, int64(sc.OpeningFor(g.Entry.WallNs)), 1)
		g.EditScope(sc)
		g.CountShare(sc, -1)
		g.setOpening(sc, false)
		endOutage(sc)
		g.CountShare(sc, 1)
	}
}

// setOpening records whether the leader has yet to report a shard. Once the shard is served, a worker that failed to open it may
// get it again, and its next failure counts. Call EditScope first.
func (g *Machine) setOpening(sc *scope, opening bool) {
	if sc.Opening = opening; !opening && sc.OpenFailed {
		g.setOpenFailed(sc, false)
		sc.ResignedBy, sc.Retries = 0, 0
	}
}

// setOpenFailed changes whether a shard counts as failed. Call EditScope first.
func (g *Machine) setOpenFailed(sc *scope, failed bool) {
	g.CountInSet(sc, -1)
	sc.OpenFailed = failed
	g.CountInSet(sc, 1)
}

// rememberOwner is called when a leadership ends. Call EditScope first.
func (g *Machine) rememberOwner(sc *scope, kind core.EventKind) {
	if !sc.IsShard() || !g.Follows(rule.FormerOwners) || sc.Orphaned() {
		return
	}
	switch _, campaigns := g.CampaigningCandidate(sc.LeaderSession, sc); {
	case campaigns && kind == core.EventSteppedDown && g.MovesBetweenSubstitutes(sc):
	case campaigns && kind == core.EventSteppedDown: // it was moved on purpose
		if sc.FormerOwner = 0; sc.Cordoned { // it was only paused
			sc.FormerOwner = sc.LeaderSession.OwnerKey
		}
	case sc.FormerOwner == 0 || g.ProcessFacts(sc.LeaderSession, g.Entry.WallNs).BecomesOwner(tables.TimeBetween(g.Entry.WallNs, sc.IssuedWallNs)):
		sc.FormerOwner = sc.LeaderSession.OwnerKey
	}
}

// ownServedShards makes a worker that is back from an outage the former owner of the shards that it had open, unless their former
// owner has a session. Soon after a deployment or a lost zone, they would otherwise wait for processes that are gone.
func (g *Machine) ownServedShards(s *session) {
	for _, id := range core.SortedKeys(s.Leads) {
		if sc := s.Leads[id]; s.Reports(sc) && !sc.Opening && len(g.SessionsByOwner[sc.FormerOwner]) == 0 {
			g.EditScope(sc)
			sc.FormerOwner = s.OwnerKey
		}
	}
}

// setDeadline is called when a shard waits. The wait counts from when the first of its new candidates joined, so that it includes
// a formation.
func (g *Machine) setDeadline(sc *scope) {
	now := g.Entry.WallNs
	if !g.LacksDeadline(sc, now) {
		return
	}
	var waited time.Duration
	if g.Command.GetKeeper() != nil {
		waited = placement.ExpiryCredit
	}
	for _, l := range g.Candidacies.Matching(sc) {
		for _, x := range l.Candidacies {
			if d := tables.SessionAge(x.Session.Session, now); placement.Starting(d, false) {
				waited = max(waited, d)
			}
		}
	}
	g.EditScope(sc)
	sc.WaitingSinceNs = now - int64(waited)
}

// retryAfterResponse has the registrar look for the shards that have waited for a response.
func (g *Machine) retryAfterResponse() {
	if g.Follows(rule.ShardsAwaitResponse) && len(g.Vacant.WithTrait(tables.Trait{Name: tables.TraitKind, Value: core.KindShard})) > 0 {
		g.outcome.Unfilled = true
	}
}

// A proposer can limit how many pooled shards an entry vacates and elects, so that a burst does not delay renewals. The
// other shards are queued, and the proposer's Elect commands name them in batches; see registry.Registry.PlanBatch. Apply
// has no limit of its own.

// defersToBatch reports whether the entry leaves a scope to a later batch. Otherwise it adds a pooled shard to one of the entry's counts.
func (g *Machine) defersToBatch(sc *scope, count *uint32) bool {
	switch {
	case !g.EntryLimitsShards() || g.InBatch() || !g.IsPooled(sc):
		return false
	case *count < g.Entry.GetMaxShards():
		*count++
		return false
	}
	g.outcome.Unfilled, g.outcome.Queued = true, true
	return true
}

// A session that expires with more shards than its entry may vacate still ends at once. The remaining shards are orphans: they
// name it as their leader until a batch records their expiry and elects their successors. Its lease is over, so nobody acts under
// those fences, and to readers it looks like a dead leader with a longer TTL. An orphan has no handover, runs no job and is not opening.

// maxEndedBytes limits the ended sessions in a snapshot. A session that does not fit leaves no orphans.
const maxEndedBytes = 4 << 20

// endLeaderships vacates the scopes of a session that has ended, or makes orphans of them.
func (g *Machine) endLeaderships(s *session, kind core.EventKind, reason string) {
	mayOrphan := kind == core.EventExpired && reason != core.ReasonMoved && g.EndedBytes < maxEndedBytes
	for _, id := range core.SortedKeys(s.Leads) {
		sc := s.Leads[id]
		retiring := sc.Retiring()
		if mayOrphan && !retiring && !sc.Cordoned && !g.mustNotDisturb(sc) && g.defersToBatch(sc, &g.vacatedShards) {
			g.markOrphan(sc)
		} else if g.vacate(sc, kind, reason); retiring {
			g.retireScope(sc)
		}
	}
	if len(s.Leads) == 0 {
		return
	}
	s.Session = tables.CloneSession(s.Session)
	s.Stands, s.Noted = nil, true
	s.Ended = &logpb.SessionEnd{Reason: reason, WallNs: g.Entry.WallNs, SilentNs: g.unresponsiveNs(s), CorrelationId: g.Command.CorrelationId, Actor: g.Command.Actor}
	g.AddEnded(s)
}

func (g *Machine) markOrphan(sc *scope) {
	g.EditScope(sc)
	g.trackOutage(sc, true)
	g.CountShare(sc, -1)
	sc.CountShard(-1)
	g.rememberOwner(sc, core.EventExpired)
	sc.Opening, sc.Leaving = false, false
	sc.CountShard(1)
	g.CountShare(sc, 1)
	delete(g.Leaving, sc.Spec.Id)
	if sc.Ask != nil {
		g.setHandover(sc, nil)
	}
}

// expireOrphan vacates a scope if it is an orphan. The record is the one that the end of the session would have made.
func (g *Machine) expireOrphan(sc *scope) {
	if !sc.Orphaned() {
		return
	}
	s, command := sc.LeaderSession, g.Command
	g.Command = &logpb.Command{CorrelationId: s.Ended.CorrelationId, Actor: s.Ended.Actor}
	g.vacate(sc, core.EventExpired, s.Ended.Reason)
	g.Command, sc.VacantSinceNs = command, s.Ended.WallNs
	if len(s.Leads) == 0 {
		at := tables.FindSession(g.State.EndedSessions, s.Id)
		g.State.EndedSessions = slices.Delete(g.State.EndedSessions, at, at+1)
		g.EndedBytes -= proto.Size(s.Session)
		delete(g.EndedSessions, s.ID())
	}
}

func (g *Machine) expireAllOrphans() {
	for _, id := range core.SortedKeys(g.EndedSessions) {
		for _, name := range core.SortedKeys(g.EndedSessions[id].Leads) {
			g.expireOrphan(g.Scopes[name])
		}
	}
}

// unresponsiveNs returns how long a leader whose leadership ends has been unresponsive, in nanoseconds, as far as is known.
func (g *Machine) unresponsiveNs(leader *session) int64 {
	if leader != nil && leader.Ended != nil {
		return leader.Ended.SilentNs + max(g.Entry.WallNs-leader.Ended.WallNs, 0)
	}
	// The command concerns only the leader's session.
	return g.Command.GetKeeper().GetSilentNs() + g.Command.GetOpenSession().GetReplacedSilentNs()
}
