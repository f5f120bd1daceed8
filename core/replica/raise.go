package replica

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A node serves only a registry at [registry.OldestServed] or later, so the registrar raises an older one before it opens its term.
// That entry halts every node that cannot follow it, so it waits until those seem to have stopped. Until then a node proposes only
// what every release understands.
//
// On Raft, the registrar hears every live node, and gives the log to an older one, which can serve. Nodes on a store send each other
// no heartbeats. There the log has waited before it campaigned, long enough for an older node to take over; see package external.
// Copies in direct mode raise a registry while they read it; see package direct.

// raise is the state of a registrar whose term waits for the raise.
type raise struct {
	at    core.Time // when to look next; Never: no term is waiting
	began core.Time
	heard core.NodeID   // an older node that was heard since the last look
	quiet time.Duration // for how long none was heard. It counts looks, so a pause of this process adds nothing.
}

// awaitRaise is called instead of opening the term.
func (r *Replica) awaitRaise() {
	if w := &r.duties.raise; w.at == core.Never {
		*w = raise{at: r.env.Now, began: r.env.Now}
	}
}

// hearOlder must be called for each message of another node.
func (r *Replica) hearOlder(from core.NodeID) {
	if w := &r.duties.raise; w.at != core.Never && r.env.Registry.MayBeOutdated(from) {
		w.heard = from
	}
}

// raise is the registrar's duty to bring an outdated registry to the protocol at which it can serve.
func (r *Replica) raise() {
	w, c := &r.duties.raise, &r.env.Config
	if r.env.Now < w.at {
		return
	}
	older, heard := r.olderNodes(), w.heard
	w.at, w.heard = r.env.Now.Add(c.HeartbeatInterval), 0
	switch {
	case c.Store || len(older) == 0 || w.quiet >= c.RaiseWait() && heard == 0:
		w.at = r.env.Now.Add(c.ElectionTimeout)
		r.initiate(r.env.Registry.RaiseCommand())
	case !slices.Contains(older, heard):
		w.quiet += c.HeartbeatInterval
	default:
		// A node that has just been upgraded looks old until its announcement is applied.
		if w.quiet = 0; r.env.Now.Sub(w.began) >= c.ElectionTimeout/2 && slices.Contains(r.log.Members().Voters, heard) {
			r.log.HandOver(heard)
			w.at = r.env.Now.Add(c.ElectionTimeout / 2)
		}
	}
}

// olderNodes lists the other nodes that may be unable to follow the raise.
func (r *Replica) olderNodes() []core.NodeID {
	nodes := r.env.Config.Voters
	if m := r.log.Members(); !r.env.Config.Store {
		nodes = slices.Concat(m.Voters, m.Outgoing, m.Learners)
	}
	return r.env.OlderNodes(nodes)
}

// precedesRaise reports whether a command may enter the log of a registry that is not served yet.
func precedesRaise(c *logpb.Command) bool { return bootstraps(c) || c.GetAnnounceVersion() != nil }

// mustWait reports whether a command is kept from the registrar for now.
func (r *Replica) mustWait(c *logpb.Command) bool {
	g := r.env.Registry
	return !g.Served() && !precedesRaise(c) || g.Gate(c) != nil
}

// raiseReason says what keeps this replica from serving an outdated registry. It is empty for any other registry.
func (r *Replica) raiseReason() string {
	if r.direct != nil {
		return r.direct.RaiseReason()
	}
	if !r.env.Registry.Outdated() {
		return ""
	}
	reason := fmt.Sprintf("the registry is at protocol %d, and must be raised to %d before this node serves", r.env.Registry.RulesVersion(), registry.OldestServed)
	var names []string
	for _, id := range r.olderNodes() {
		names = append(names, r.env.NodeName(id))
	}
	if len(names) == 0 {
		return reason
	}
	slices.Sort(names)
	return fmt.Sprintf("%s; that would halt any node of release 0.8 or older, which may still run on %s. "+
		"Stop every node of an earlier release and install this one; the raise then happens by itself", reason, strings.Join(names, ", "))
}

// refuseOutdated refuses a command that would wait for a raise. The raise may take long, and the caller may know another node.
func (r *Replica) refuseOutdated() error {
	switch g := r.env.Registry; {
	case !g.Outdated():
		return nil
	case r.direct != nil:
		return core.Refuse(core.CodeUnsupported, "the registry is at protocol %d, and this release can only read it until it is raised to %d. "+
			"Stop the copies of release 0.8 or older, and then start a copy of this release or run omnirelay store upgrade", g.RulesVersion(), registry.OldestServed)
	}
	return core.Refuse(core.CodeUnavailable, "%s", r.raiseReason())
}
