package runqueue

import (
	"cmp"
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
	opened, stood, begun := g.Reply(c.opening()), g.Reply(c.standing()), g.Reply(c.r.ID())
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
	fence, began := electedAt(g, c.r.Scope(), stood.Revision), begun.GetVerdict() == core.KeyDue
	switch running := g.JobHistory(c.r.Scope()).Running() != nil; {
	case own && began && running && (t.Fence == fence || fence == 0):
		o.Token, o.Attempts = t, begun.Attempts
	case own && t.Fence == fence && !running:
		o.Token = t
	case began:
		o.Stranded = fence
	}
	return o
}

// electedAt returns the fence of an entry's first election for a scope, which is that of its take. It is 0 if there was none, or
// its record is no longer kept.
func electedAt(g *registry.Registry, scope string, revision uint64) uint64 {
	records := g.State().History
	i, _ := slices.BinarySearchFunc(records, revision, func(r *core.Record, revision uint64) int { return cmp.Compare(r.Revision, revision) })
	for ; i < len(records) && records[i].Revision == revision; i++ {
		if r := records[i]; r.Scope == scope && core.EventKind(r.Kind) == core.EventElected {
			return r.Fence
		}
	}
	return 0
}
