package registry

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A process that stops withdraws with a drain, and goes on leading until it is asked for each scope. Unlike an operator's
// drain, this one also asks for the scopes that nobody can take over, and leaves no cordon behind.

func (g *Registry) beginShutdown(s *session, sel *logpb.Selector) {
	asked := traitsAsked(sel)
	selected := func(sc *scope) bool { return hasAll(sc.Spec, asked) }
	for _, id := range core.SortedKeysWhere(s.leads, selected) {
		sc := s.leads[id]
		g.edit(sc)
		sc.Leaving, g.leaving[id] = true, sc
	}
	for _, id := range core.SortedKeysWhere(s.preparing, selected) {
		g.unprepared(s.preparing[id])
	}
}

// continueShutdowns starts the handovers that stopping processes wait for. It runs after each entry, because almost any
// command can free or remove a successor.
func (g *Registry) continueShutdowns() {
	if len(g.leaving) == 0 {
		return
	}
	g.heirs = nil // the entry may have added candidates
	waiting := map[*session]bool{}
	for _, id := range core.SortedKeysWhere(g.leaving, movable) {
		if sc := g.leaving[id]; !waiting[sc.leader] {
			g.command = &logpb.Command{Actor: sc.leader.MemberId, CorrelationId: fmt.Sprint("shutdown-", sc.Leader, "-", g.state.Revision)}
			waiting[sc.leader] = g.shutdownWaits(sc) || !g.askLeader(sc, core.AskShutdown, successor{}, nil)
		}
	}
}
