package replica

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// collect is the registrar's duty to have scopes removed that have been idle for too long, and the cordons of
// processes that are gone.
func (r *Replica) collect() {
	d := &r.duties
	if r.env.Now < d.collectAt {
		return
	}
	d.collectAt = core.Never
	if r.scheduleCollection(); r.env.Registry.CollectionDue(r.env.Wall) {
		d.collectAt = r.env.Now.Add(r.env.Config.ElectionTimeout) // one command may not remove all
		r.initiate(&logpb.Command{Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}})
	}
}

func (r *Replica) scheduleCollection() {
	if r.env.TermOpen && (r.env.Registry.IdleScopes() > 0 || r.env.Registry.AnyGone()) {
		r.duties.collectAt = min(r.duties.collectAt, r.env.Now.Add(r.env.Config.CollectInterval))
	}
}
