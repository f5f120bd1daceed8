package replica

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
)

// A node that is short of CPU time lags. It takes less work, and adds slack to the timeouts for its own work.
//
// If another node lags too, the cluster is overloaded: a new registrar would be no quicker, and members that change nodes would
// add to the load. Elections and members then wait longer, so a node that falls silent costs leases. A node that lags alone must
// not have that effect, and makes nobody wait. Older releases do not say that they keep up, so they count as lagging.
//
// The lag is a leaky bucket. Each slow turn adds its time, and a quarter of the time that passes drains it. So only a node whose
// turns are slow for more than a quarter of the time has slack, and a single pause gives none.

const (
	slowTurn = 20 * time.Millisecond
	// spareLag is the lag without slack, and the most that one turn adds.
	spareLag = 250 * time.Millisecond
	maxSlack = 1200 * time.Millisecond
)

type lag struct {
	level time.Duration
	at    core.Time
	// The registrar has said that it has slack, which counts until then, and whether it lags alone.
	registrar core.NodeID
	until     core.Time
	alone     bool

	sharedUntil core.Time                 // another node counts as lagging until then
	downUntil   map[core.NodeID]core.Time // of the unreachable nodes on a store
	announceAt  core.Time
}

func newLag() lag {
	return lag{sharedUntil: core.MinTime, announceAt: core.MinTime, downUntil: map[core.NodeID]core.Time{}}
}

// Lagged reports how long the latest turn took from when it was due, without the time for the disk. Calling it is optional.
func (d *Drive) Lagged(by time.Duration) {
	l, env := &d.replica.lag, &d.replica.env
	if l.level, l.at = max(l.level-max(env.Now.Sub(l.at), 0)/4, 0), env.Now; by >= slowTurn {
		l.level = min(l.level+min(by, spareLag), spareLag+maxSlack)
	}
	env.Slack = max(l.level-spareLag, 0)
	d.replica.keeper.SetSlack(env.Slack)
	env.SharedSlack = 0
	if env.Slack > 0 && (env.Now < l.sharedUntil || d.replica.isOnlyNode()) {
		env.SharedSlack = env.Slack
	}
}

// isOnlyNode reports whether no other node could serve the members. On a store, one node works without the others.
func (r *Replica) isOnlyNode() bool {
	c := &r.env.Config
	if !c.Store {
		return slices.Equal(r.log.Members().Voters, []core.NodeID{c.ID})
	}
	return !slices.ContainsFunc(c.Voters, func(id core.NodeID) bool {
		until, down := r.lag.downUntil[id]
		return id != c.ID && (!down || r.env.Now >= until)
	})
}

// lagNewsEnds returns until when news of another node counts. That is longer than an overloaded node waits before it campaigns.
func (r *Replica) lagNewsEnds() core.Time {
	return r.env.Now.Add(3*r.env.Config.ElectionTimeout + maxSlack)
}

// noteDown must be called when sending to another node has failed.
func (r *Replica) noteDown(id core.NodeID) {
	if r.env.Config.Store && r.listensTo(id) {
		r.lag.downUntil[id] = r.lagNewsEnds()
	}
}

// hearOfLag must be called for each message of another node.
func (r *Replica) hearOfLag(m *log.Message) {
	l, env := &r.lag, &r.env
	if !m.KeepsUp {
		l.sharedUntil, env.SharedSlack = r.lagNewsEnds(), env.Slack
	}
	if m.Overloaded && m.From == env.Lead {
		l.registrar, l.until, l.alone = m.From, env.Now.Add(env.Config.ElectionTimeout+env.Slack), m.LagsAlone
	}
}

// tellOfLag must be called for all messages to other nodes.
func (r *Replica) tellOfLag(messages []log.Message) {
	for i := range messages {
		messages[i].KeepsUp, messages[i].LagsAlone = r.env.Slack == 0, r.env.Slack > r.env.SharedSlack
	}
}

// announceLag makes a lagging node on a store heard. Such nodes send each other no heartbeats.
func (r *Replica) announceLag() {
	c := &r.env.Config
	if r.env.Slack == 0 || !c.Store || r.direct != nil || r.env.Now < r.lag.announceAt || r.log.AppliedTo() == 0 {
		return
	}
	r.lag.announceAt = r.env.Now.Add(2 * c.ElectionTimeout)
	for _, id := range c.Voters {
		if id != c.ID { // older releases refuse a new kind of message
			r.out.Messages = append(r.out.Messages, log.Message{From: c.ID, To: id, Written: &log.Written{Last: r.log.AppliedTo()}})
		}
	}
}

// overloaded reports whether the registrar is short of CPU time.
func (r *Replica) overloaded() bool {
	if r.env.Leading {
		return r.env.Slack > 0 && r.direct == nil
	}
	return r.env.Lead != 0 && r.env.Lead == r.lag.registrar && r.env.Now < r.lag.until
}

// registrarLagsAlone reports whether the registrar is short of CPU time, and knows of no other node that is.
func (r *Replica) registrarLagsAlone() bool {
	return r.overloaded() && r.env.SharedSlack == 0 && (r.env.Leading || r.lag.alone)
}
