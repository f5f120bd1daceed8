package registry

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// amendAsk merges a new request into the pending request for a scope. The earlier deadline wins, and
// the successor stays unless the new request names another. A request that adds nothing leaves no
// record. ok is false if too much is asked for already.
func (g *Registry) amendAsk(sc *scope, reason string, to successor, within *int64) (ok bool) {
	if sc.retiring() && reason != core.AskRetire {
		return true
	}
	fresh, ask := g.newAsk(sc, reason, to, within), proto.CloneOf(sc.Ask)
	ask.Reason, ask.Named = reason, ask.Named || fresh.Named
	redirected := reason == core.AskRetire || reason == core.AskCordon || to.member != "" && (to.member != ask.ToMember || to.session != 0 && to.session != ask.ToSession)
	if redirected {
		ask.ToMember, ask.ToSession, ask.Named, ask.Late = to.member, to.session, fresh.Named, nil
	}
	tighten(ask, fresh.WithinNs, g.entry.WallNs)
	if redirected && ask.Preparing != 0 {
		ask.Preparing = 0
		allow(ask, g.entry.WallNs)
		g.prepare(sc, ask)
	}
	if proto.Equal(ask, sc.Ask) {
		return true
	}
	ask.CorrelationId, ask.Actor, ask.Why = fresh.CorrelationId, fresh.Actor, fresh.Why
	return g.putAsk(sc, ask)
}

// tighten gives the leader a time from wallNs on, unless its time ends sooner already.
func tighten(ask *logpb.Ask, within *int64, wallNs int64) {
	switch {
	case within == nil || ask.Final:
	case ask.Preparing != 0 && *within != 0: // the leader's time has not begun
		if ask.WithinNs == nil || *within < *ask.WithinNs {
			ask.WithinNs = within
		}
	case *within == 0 || ask.UntilNs == 0 || wallNs+*within < ask.UntilNs:
		ask.WithinNs, ask.Preparing = within, 0
		allow(ask, wallNs)
	}
}
