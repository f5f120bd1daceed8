package registry

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// TakesAtOnce reports whether one command can take a scope and begin its run now.
func (g *Registry) TakesAtOnce() bool {
	return g.follows(singleTakes) && (!g.state.Forming || g.formsWithoutCandidates())
}

// formsWithoutCandidates reports whether a formation has begun only because no candidate is left. That is the normal state of a
// cluster that serves only jobs and locks, so a take skips such a formation, and the next one begins after it.
func (g *Registry) formsWithoutCandidates() bool {
	return g.state.Forming && g.state.Formation > 1 && g.state.WaitNs == 0 && !g.Standing(1)
}

// standOnce holds an ordinary election with a candidacy that ends at once. It changes nothing if the scope is led, or the key
// must not run.
func (g *Registry) standOnce(c *logpb.Stand, result *core.Result) *core.Error {
	s, err := g.liveSession(c.Session)
	if err != nil {
		return err
	}
	id := c.Selector.GetId()
	_, led := g.Token(id)
	campaigns := slices.ContainsFunc(s.Stands, func(st *logpb.Stand) bool { return core.SameSelector(st.Selector, c.Selector) })
	if led || campaigns || s.Noted || c.Run != nil && g.JobHistoryAt(id, g.entry.WallNs).Verdict(c.Run) != core.KeyDue {
		return nil
	}
	forming := g.state.Forming
	g.state.Forming = forming && !g.formsWithoutCandidates()
	if err := g.stand(c); err != nil {
		g.state.Forming = forming
		return err
	}
	_ = g.withdraw(&logpb.Withdraw{Session: c.Session, Selector: c.Selector}, result) // the candidacy has just been added
	sc := s.leads[id]
	if sc == nil {
		return nil
	}
	if c.Run != nil {
		run := shallowClone(c.Run)
		run.Session, run.Fence = c.Session, sc.Fence
		if err := g.beginRun(run, result); err != nil || result.Completed {
			_ = g.resign(&logpb.Resign{Session: c.Session, GivenUp: []*logpb.Leadership{{Scope: id, Fence: sc.Fence}}}, &core.Result{}) // it leads
			return err
		}
	}
	result.Session, result.Fence = c.Session, sc.Fence
	return nil
}

func validateOnce(s *logpb.Stand) error {
	switch {
	case s.Once && (s.Selector.GetId() == "" || s.Number != 0):
		return core.Invalid("once", "needs a selector with an id, and no number")
	case s.Run == nil:
		return nil
	case !s.Once || s.Run.Scope != s.Selector.GetId():
		return core.Invalid("run", "needs once, and the scope of the selector")
	}
	return validateBeginRun(s.Run)
}

// countingAttempts returns a resignation as protocols before 8 understand it.
func countingAttempts(c *logpb.Command) *logpb.Command {
	r := shallowClone(c.GetResign())
	r.Finished = nil
	for _, o := range c.GetResign().Finished {
		o = shallowClone(o)
		o.Unstarted, r.Finished = false, append(r.Finished, o)
	}
	c = shallowClone(c)
	c.Kind = &logpb.Command_Resign{Resign: r}
	return c
}

func returnsAttempt(c *logpb.Command) bool {
	return slices.ContainsFunc(c.GetResign().GetFinished(), (*logpb.RunOutcome).GetUnstarted)
}

// Grant returns a scope's leadership as a view shows it to the leader. Its fence is 0 if there is none.
func (g *Registry) Grant(scope string) (grant core.Grant) {
	if sc := g.scopes[scope]; sc != nil && sc.leader != nil {
		if grant.Token = sc.token(); sc.Ask.GetPreparing() == 0 {
			grant.Ask = askOf(sc.Scope)
		}
	}
	return grant
}
