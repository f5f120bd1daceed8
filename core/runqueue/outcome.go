package runqueue

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// Outcome is what a take has done.
type Outcome struct {
	// Appended is true if the take is in the log.
	Appended bool
	// Token is the leadership that the take has won, while that lasts. Otherwise its fence is 0.
	Token core.Token
	// Attempts is above 0 if a run has begun under Token. A job without that must resign the leadership.
	Attempts uint32
	// Stranded is the fence of a run that the take has begun, if its session has ended or is no longer offered.
	Stranded uint64
	// Refusal is an objection of the registry that another take would meet too.
	Refusal error
}

// Outcome returns the outcome of the call's latest request.
func (c *Call) Outcome(g *registry.Registry) (o Outcome) {
	opened, stood, begun := g.Reply(c.opening(g)), g.Reply(c.standing()), g.Reply(c.r.ID())
	if o.Appended = stood != nil; !o.Appended {
		return o
	}
	for _, reply := range []*core.Result{begun, stood, opened} {
		if code := core.Code(reply.GetCode()); code != core.CodeOK && code != core.CodeNotLeader && code != core.CodeNotFound {
			o.Refusal = &core.Error{Code: code, Field: reply.Field, Message: reply.Message}
		}
	}
	t, led := g.Token(c.r.Scope())
	own := led && (uint64(t.Session) == opened.GetSession() || slices.Contains(c.r.Sessions, uint64(t.Session)))
	leader, _ := g.Session(t.Session)
	switch running, began := g.JobHistory(c.r.Scope()).Running(), begun.GetVerdict() == core.KeyDue; {
	case began && own && running != nil:
		o.Token, o.Attempts = t, begun.Attempts
	case began && c.lastRunIsOwn(g):
		o.Stranded = c.predicted
	case own && running == nil && (len(leader.Stands) == 0 || t.Fence <= c.predicted): // a candidacy may have won it later
		o.Token = t
	}
	return o
}

// lastRunIsOwn guards against a prediction from another plan than the one that was appended.
func (c *Call) lastRunIsOwn(g *registry.Registry) bool {
	job, _ := g.Job(c.r.Scope())
	return c.predicted != 0 && job.LastRun.GetFence() == c.predicted && job.LastRun.Attempt == g.Reply(c.r.ID()).Attempts
}
