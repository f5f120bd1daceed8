package swarm

import (
	"context"
	"math/rand/v2"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A listing is the registry's leaders at one time.
type listing struct {
	leaders   map[string]*controlpb.LeadershipToken // by scope, without the advisory expiry
	lastFence uint64
}

// listLeaders asks the registry as an operator does.
func (w *world) listLeaders() listing {
	ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
	defer cancel()
	c := w.newProc(ctx, rand.New(rand.NewPCG(0, 0)), operatorID, "lister").open()
	if c == nil {
		w.t.Error("the leaders cannot be listed, because the registry does not open")
		return listing{}
	}
	defer c.Close()
	answer, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(ctx, &controlpb.ListLeadersRequest{Linearizable: true})
	if err != nil {
		w.t.Errorf("listing the leaders: %v", err)
	}
	l := listing{map[string]*controlpb.LeadershipToken{}, answer.GetLastFence()}
	for _, t := range answer.GetTokens() {
		l.leaders[t.GetScope()], t.ExpiresAt = t, nil
	}
	return l
}

// compareTables compares the table of every process that has opened the shards with the registry. All faults must be over.
func (w *world) compareTables() {
	routers := w.live(func(p *proc) bool { return p.opened.Load() != nil })
	if len(routers) == 0 {
		return
	}
	for _, p := range routers {
		p.opened.Load().Table() // starts it, if the process has not routed yet
	}
	before, tables := w.listLeaders(), map[*proc]map[string]route.Leader{}
	time.Sleep(newsWithin)
	for _, p := range routers {
		if table, _ := p.opened.Load().Table().Leaders(); p.ctx.Err() == nil {
			tables[p] = table
		}
	}
	after := w.listLeaders()
	w.with(func() {
		for p, table := range tables {
			w.judgeTable(p, table, before, after)
		}
	})
}

// judgeTable checks a table that was read between two listings. A shard that changed between them may be vacant, or have any
// leader of that time. mu is held.
func (h *history) judgeTable(p *proc, table map[string]route.Leader, before, after listing) {
	for shard := range h.shardCount {
		scope := shardScope(shard)
		var known *controlpb.LeadershipToken
		if l, led := table[scope]; led {
			known = l.Proto()
			known.ExpiresAt = nil
		}
		first, last, fence := before.leaders[scope], after.leaders[scope], table[scope].FenceToken
		steady := first != nil && first.GetFenceToken() == last.GetFenceToken()
		between := !steady && (known == nil || fence > before.lastFence && fence <= after.lastFence)
		if !between && !proto.Equal(known, first) {
			h.breach(ruleTables, scope, "%s has {%v}, and the registry has {%v}", p, known, first)
		}
	}
}
