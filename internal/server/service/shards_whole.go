package service

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/shardset"
)

// The keys of a missing shard have no owner, and nothing reports that. The registry judges each command alone and knows no sets,
// so the service refuses the commands that would leave a set incomplete. It does not see a command that is still on its way.

// checkSetFits refuses a set whose missing shards the caller could not all declare.
func (s *Server) checkSetFits(ctx context.Context, name string, count int, labels map[string]string) error {
	caller := access.CallerFrom(ctx)
	var quota *logpb.Quota
	if caller.MayAdmin() != nil {
		quota = s.quotaOf(caller)
	}
	ids := make([]string, count)
	for shard := range ids {
		ids[shard] = shardset.Scope(name, shard)
	}
	spec := &logpb.ScopeSpec{Id: ids[0], Labels: labels}
	if err := core.CompleteSpec(spec); err != nil {
		return err
	}
	var full *core.Error
	look := func(g *registry.Registry, _ replica.Status) { full = g.CheckRoom(quota, spec, ids) }
	if s.o.Source.View(look); full == nil {
		return nil
	}
	if err := s.prepareRead(ctx, "", true); err != nil { // room may just have been made
		return err
	}
	if s.o.Source.View(look); full == nil {
		return nil
	}
	refusal := core.OverLimit("count", "the set %s does not fit with %d shards, so none was declared; use fewer shards, or make room: %s", name, count, full.Message)
	s.noteQuota(caller, &core.Result{Code: string(refusal.Code), Message: refusal.Message})
	return refusal
}

// checkWorkersStopped refuses a complete command that retires a shard of a live worker.
func (s *Server) checkWorkersStopped(ctx context.Context, c *logpb.Command) (err error) {
	lowest := map[string]int{} // by set
	for _, id := range c.GetRetireScopes().GetScopes() {
		name, _, _ := shardset.Split(id)
		if shard, isShard := shardset.Number(id); isShard {
			if other, seen := lowest[name]; !seen || shard < other {
				lowest[name] = shard
			}
		}
	}
	if len(lowest) == 0 {
		return nil
	}
	if err := s.Barrier(ctx); err != nil {
		return err
	}
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		if g.Replied(c) == nil { // a retry gets its first answer
			err = refuseIfServed(g, lowest)
		}
	})
	return err
}

func refuseIfServed(g *registry.Registry, lowest map[string]int) error {
	for _, session := range g.State().Sessions {
		for _, st := range session.Stands {
			name, count := shardset.Joined(st.Selector)
			if shard, asked := lowest[name]; asked && shard < count {
				worker, _ := g.Session(core.SessionID(session.Id))
				return &core.Error{Code: core.CodeConflict, Field: "scopes", Message: fmt.Sprintf("nothing was retired, because process %s of member %s "+
					"still serves the set %s; stop all its workers and wait until their leases have ended, or cordon a shard to park it",
					worker.Process, worker.MemberID, name)}
			}
		}
	}
	return nil
}
