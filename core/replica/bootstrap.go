package replica

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// A cluster may replace one whose data was lost, and resources still hold that one's fencing tokens. So its first entry with
// commands also advances the fencing counter to the clock. An entry commits whole or not at all, so no crash can leave a cluster
// that counts from 1. Other commands wait for that entry: the jump would end their sessions, and delay elections by their TTL.

// bootstrap proposes the registry's first commands.
func (r *Replica) bootstrap() {
	d := &r.duties
	if r.env.Now < d.bootstrapAt {
		return
	}
	d.bootstrapAt = core.Never
	if id := r.env.Registry.ClusterID(); id != "" {
		if id != r.env.Config.ClusterID {
			r.condemn(fmt.Errorf("the registry belongs to cluster %q, this node is configured for %q", id, r.env.Config.ClusterID))
		}
		return
	}
	d.bootstrapAt = r.env.Now.Add(r.env.Config.ElectionTimeout)
	if r.awaitsOrigin() {
		r.dropped(r.requests.queue) // so that the three commands fit into one entry
		r.requests.queue = []*logpb.Command{r.originJump()}
	}
	b := &logpb.Bootstrap{ClusterId: r.env.Config.ClusterID, FormationMembers: uint32(r.env.Config.FormationMembers)}
	for _, v := range r.env.Config.Voters {
		b.Voters = append(b.Voters, uint64(v))
	}
	r.initiate(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: b}})
	r.initiate(registry.ActivateCommand(r.env.Config.MaxVersion)) // a new cluster has no older nodes to wait for
}

func (r *Replica) originJump() *logpb.Command {
	c := r.env.Own(registry.OriginJump(r.env.Wall))
	c.RequestId = registry.OriginRequestID
	return c
}

// awaitsOrigin reports whether this is a new cluster that has yet to start its numbers from the clock.
func (r *Replica) awaitsOrigin() bool {
	return !r.env.Config.CountFromOne && r.env.Registry.ClusterID() == "" && !r.env.Registry.JumpedOver(0)
}

// bootstraps reports whether a command may enter the log of a cluster that awaits its origin.
func bootstraps(c *logpb.Command) bool {
	return c.GetJumpFence() != nil || c.GetBootstrap() != nil || c.GetActivateVersion() != nil
}
