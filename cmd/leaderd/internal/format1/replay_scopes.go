package format1

import (
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func retiring(sc *logpb.Scope) bool { return sc.Ask.GetReason() == core.AskRetire }

func (g *replay) declare(specs []*logpb.ScopeSpec) {
	count := len(g.scopes)
	for _, spec := range specs {
		if sc := g.scopes[spec.Id]; sc == nil {
			count++
		} else if retiring(sc) || sc.Spec.Kind != spec.Kind || !maps.Equal(sc.Spec.Labels, spec.Labels) {
			return
		}
	}
	if count > maxScopes {
		return
	}
	for _, spec := range specs {
		if sc := g.scopes[spec.Id]; sc != nil {
			sc.Spec = spec
			continue
		}
		sc := &logpb.Scope{Spec: spec, VacantSinceNs: g.wallNs}
		g.scopes[spec.Id], g.vacant[spec.Id], g.electable[spec.Id] = sc, sc, sc
		g.record(core.EventScopeDeclared, sc, "declared")
	}
	g.elect()
}

func (g *replay) retire(ids []string) {
	if slices.ContainsFunc(ids, func(id string) bool { return g.scopes[id] == nil }) {
		return
	}
	for _, id := range ids {
		switch sc := g.scopes[id]; {
		case sc == nil: // named twice
		case sc.Leader == 0:
			g.removeScope(sc)
		default:
			g.ask(sc, core.AskRetire, "")
		}
	}
}

func (g *replay) removeScope(sc *logpb.Scope) {
	delete(g.scopes, sc.Spec.Id)
	delete(g.vacant, sc.Spec.Id)
	delete(g.electable, sc.Spec.Id)
	g.record(core.EventScopeRetired, sc, "retired")
}

// ask asks the leader of a scope to hand it over.
func (g *replay) ask(sc *logpb.Scope, reason, to string) {
	if retiring(sc) || sc.Ask != nil && sc.Ask.Reason == reason && sc.Ask.ToMember == to {
		return
	}
	g.setAsk(sc, &logpb.Ask{Reason: reason, ToMember: to, CorrelationId: g.command.CorrelationId, Actor: g.command.Actor, Why: g.command.Why})
	g.record(core.EventDrainRequested, sc, reason)
}

func (g *replay) cancelAsk(sc *logpb.Scope) {
	g.record(core.EventDrainCancelled, sc, sc.Ask.Reason)
	g.setAsk(sc, nil)
}

func (g *replay) setAsk(sc *logpb.Scope, ask *logpb.Ask) {
	drained := g.sessions[sc.Leader].drained
	if sc.Ask = ask; ask.GetReason() == core.AskDrain {
		drained[sc.Spec.Id] = sc
	} else {
		delete(drained, sc.Spec.Id)
	}
}

func (g *replay) transfer(c *logpb.Transfer) {
	sc := g.scopes[c.Scope]
	switch leader := g.sessions[sc.GetLeader()]; {
	case leader == nil, leader.MemberId == c.ToMember, c.Fence != 0 && c.Fence != sc.Fence:
	case c.ToMember != "" && g.best(sc, c.ToMember) == nil:
	case c.Reason == core.AskDrain && (!g.Draining[leader.MemberId] || sc.Ask != nil):
	default:
		g.ask(sc, c.Reason, c.ToMember)
	}
}

func (g *replay) cancelTransfer(id string) {
	if sc := g.scopes[id]; sc.GetLeader() != 0 && sc.Ask != nil && !retiring(sc) {
		g.cancelAsk(sc)
	}
}

func (g *replay) resign(id uint64, given *logpb.Leadership) {
	sc, s := g.scopes[given.Scope], g.sessions[id]
	if s == nil || sc.GetLeader() != id || sc.Fence != given.Fence {
		return
	}
	ask := sc.Ask
	sc.ResignedBy = id
	if ask == nil {
		g.vacate(sc, core.EventSteppedDown, "resigned")
		g.elect()
		return
	}
	if g.ActiveVersion >= 3 { // the trail names who asked
		g.command = &logpb.Command{CorrelationId: g.command.CorrelationId, Actor: ask.Actor, Why: ask.Why}
	}
	if g.vacate(sc, core.EventSteppedDown, ask.Reason); ask.Reason == core.AskRetire {
		return
	}
	if named := g.best(sc, ask.ToMember); ask.ToMember != "" && named != nil && !g.Forming {
		g.install(sc, named)
	}
	if g.elect(); sc.Leader != 0 {
		sc.ResignedBy = 0
	}
	if ask.Reason == core.AskDrain && g.Draining[s.MemberId] && len(s.drained) <= drainBatch/2 {
		g.drain(s, slices.Max(append(core.SortedKeys(s.drained), given.Scope)))
	}
}
