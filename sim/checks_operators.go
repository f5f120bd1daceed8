package sim

import (
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// operatorMemory is how long, by the registrars' wall clocks, the checks expect the registry to respect
// what an operator did. It is shorter than every hold of the registry.
const operatorMemory = int64(5 * time.Minute)

// modernRules is the first protocol version that makes these promises to operators.
const modernRules = 4

// intent is what operators have asked for during one leadership.
type intent struct {
	// placed means that the leadership began with a transfer.
	placed bool
	// mayBeCancelled means that some command may have cancelled a handover.
	mayBeCancelled bool
	// cancelled means that a handover certainly was cancelled after the holder had been asked, at cancelledWall.
	cancelled     bool
	cancelledWall int64
}

// mayCancel reports whether a command may cancel the handover of a scope.
func (r *reference) mayCancel(c *logpb.Command, t core.Token) bool {
	return c.GetCancelTransfer().GetScope() == t.Scope ||
		c.GetTransfer().GetScope() == t.Scope && c.GetTransfer().GetToMember() == t.LeaderID ||
		r.addresses(c.GetCordon(), t) && !c.GetCordon().GetCordoned() ||
		c.GetAssign() != nil && assigns(c, t.Scope)
}

// commandsSince lists the commands after the reference, up to g's revision.
func (w *World) commandsSince(g *registry.Registry) (commands []*logpb.Command) {
	for i := max(w.checks.reference.revision+1, w.relocatedAt); i <= min(g.Revision(), w.checks.chronicle.Last()); i++ {
		commands = append(commands, w.checks.chronicle.Commands(i)...)
	}
	return commands
}

// checkOperators checks what became of the pending requests between the reference and g, and notes the
// operators' intents.
func (w *World) checkOperators(g *registry.Registry, scopes []registry.ScopeStatus, commands []*logpb.Command) {
	ref := &w.checks.reference
	next := g.Revision() == ref.revision+1 && len(commands) > 0
	for i := range scopes {
		s := &scopes[i]
		if !s.Led {
			continue
		}
		t, in := s.Leader, ref.intents[s.Fence]
		had, wasAsked := ref.asked[t.Scope]
		cancels := slices.ContainsFunc(commands, func(c *logpb.Command) bool { return ref.mayCancel(c, t) })
		in.mayBeCancelled = in.mayBeCancelled || cancels
		if next && w.relocatedAt == 0 {
			w.checkRequestKept(s, commands, g.History().Last().GetWallNs())
		}
		switch {
		case !wasAsked || !next || ref.rules < modernRules:
		case had.fence != t.Fence:
			in.placed = had.Reason == core.AskTransfer && !had.Preparing && resigns(commands, had.fence)
		case s.Ask == nil && !had.Preparing:
			in.cancelled, in.cancelledWall = true, g.History().Last().GetWallNs()
			if had.dueWall != 0 {
				w.probe("deadline cancelled")
			}
		case s.Ask != nil && !cancels && s.Ask.Since == had.Since:
			if s.Ask.Final && !had.Final && slices.ContainsFunc(commands, func(c *logpb.Command) bool { return c.GetInsist() != nil }) {
				w.probe("deadline enforced")
			}
			w.checks.handOver.Amended(w.Now, t, check.PendingRequest{Ask: had.Ask, DueWall: had.dueWall}, check.PendingRequest{Ask: *s.Ask, DueWall: s.DueWall})
		}
		in.placed = in.placed && !slices.ContainsFunc(commands, func(c *logpb.Command) bool { return c.GetAssign() != nil && assigns(c, t.Scope) })
		if in.placed && s.Ask != nil && s.Ask.Reason == core.AskRebalance && !wasAsked && !w.scenario.Workload.AllOptions && s.Ask.Since-t.IssuedAtWall < operatorMemory {
			w.checks.handOver.Undone(w.Now, t)
		}
		ref.intents[t.Fence] = in
	}
}

// resigns reports whether the commands are one resignation of a leadership.
func resigns(commands []*logpb.Command, fence uint64) bool {
	return len(commands) == 1 && slices.ContainsFunc(commands[0].GetResign().GetGivenUp(), func(l *logpb.Leadership) bool { return l.Fence == fence })
}
