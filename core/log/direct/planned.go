package direct

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// A planned session may hold a job under a long lease from its first entry on. If its caller has left before it learned of
// the session, nobody would close it. So the copy does that, unless a keepalive arrives within the ordinary TTL.

// opening is a planned request to open a session.
type opening struct {
	after   uint64    // the entry that it must follow
	claimBy core.Time // [core.Never] until the session is known
}

// consultPlanner gets the commands of [log.Config.Planner] for the next entry.
func (l *Log) consultPlanner(fetched bool) {
	planner := l.env.Config.Planner
	if l.planned, l.replan = nil, false; planner == nil {
		return
	}
	if fetched {
		l.releaseUnclaimed()
	}
	if p, ok := planner.(log.LeasePlanner); ok {
		p.Observe(l.env.Now, l.keeper.lapsing())
	}
	if fetched {
		planner.Fetched(l.env.Registry, l.env.Wall, l.latest.Hints)
	}
	commands, needsFetch := planner.Plan(l.env.Registry, l.env.Wall)
	if needsFetch {
		l.fetchAt = l.env.Now
	}
	if l.trailLags() {
		return
	}
	for _, c := range commands {
		if c.CorrelationId == "" {
			c.CorrelationId = l.env.MintID()
		}
		if c.GetOpenSession() != nil {
			l.openings[c.RequestId] = &opening{l.end.index, core.Never}
		}
	}
	l.planned = commands
}

func (l *Log) releaseUnclaimed() {
	for _, request := range core.SortedKeys(l.openings) {
		o, id := l.openings[request], core.SessionID(l.env.Registry.Reply(request).GetSession())
		switch _, live := l.env.Registry.Session(id); {
		case o.after == l.end.index: // its append may be under way
		case !live || l.keeper.own[id] != nil:
			delete(l.openings, request)
		case l.env.Now >= o.claimBy:
			l.keeper.own[id] = &ownSession{fate: released}
		default:
			o.claimBy = min(o.claimBy, l.env.Now.Add(l.env.Config.DirectTTL))
		}
	}
}

// lapsing lists this copy's sessions under which no run may begin, because their members could not start it.
func (k *keeper) lapsing() (ids []core.SessionID) {
	for _, id := range core.SortedKeys(k.own) {
		s, _ := k.env.Registry.Session(id)
		if o := k.own[id]; o.fate != kept || o.ackedAge(k.env.Now) > s.TTL*3/4 || o.lapsedAt != 0 && o.acked.at <= o.lapsedAt {
			ids = append(ids, id)
		}
	}
	return ids
}
