package transition

import (
	"cmp"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// copiesEvery is how many revisions pass between two checks of the copies, which would otherwise slow every run down.
const copiesEvery = 16

// copies checks the answers that the server computes after it has released the registry.
func (q queries) copies() {
	a := q.After
	if a.Revision%copiesEvery != 0 || a.RulesVersion != registry.ProtocolVersion { // nothing is served under earlier rules
		return
	}
	c := q.g.Census(q.WallNs)
	q.answer("the members of a census", []any{c.KnownMembers(), c.Cordoned(), core.SortedKeys(c.Draining())}, []any{q.g.KnownMembers(), q.g.Cordoned(), q.g.Draining()})
	members := c.Members(c.KnownMembers())
	for _, id := range core.SortedKeys(members) {
		q.answer("Census.Members for "+id, *members[id], q.g.Member(id))
	}
	for _, x := range a.Sessions {
		id := core.SessionID(x.Id)
		q.answer("Census.LedBy", c.LedBy([]core.SessionID{id}, 2)[0], q.g.LedBy(id, 2))
		q.answer("FirstLedBy", q.g.FirstLedBy(id, func(*logpb.ScopeSpec) bool { return true }).GetId(), strings.Join(q.g.LedBy(id, 1), ""))
	}
	earlier, listing := q.g.List(), q.g.List()
	earlier.Sort(nil)
	listing.Sort(earlier)
	var leaders []string
	for _, t := range listing.Leaders("", 2) {
		leaders = append(leaders, t.Scope)
	}
	live := func(sc *logpb.Scope) bool {
		return slices.ContainsFunc(a.Sessions, func(x *logpb.Session) bool { return x.Id == sc.Leader })
	}
	q.answer("Leaders", leaders, first(2, a.scopesWhere(live)))

	asked := a.scopesWhere(func(sc *logpb.Scope) bool { return sc.Ask != nil })
	slices.SortStableFunc(asked, func(x, y string) int { return cmp.Compare(a.scope(x).Ask.SinceNs, a.scope(y).Ask.SinceNs) })
	q.answer("the oldest of HandOvers", idsOf(q.g.HandOvers(1)), first(1, asked))
	_, notable := q.g.NotableAssignments(1, q.WallNs)
	q.answer("whether NotableAssignments counts only unmet ones", notable <= q.g.UnmetAssignments(), true)
	if len(a.Scopes) > 0 {
		q.candidates(c, a.Scopes[int(a.Revision/copiesEvery)%len(a.Scopes)])
	}
}

func (q queries) candidates(c *registry.Census, sc *logpb.Scope) {
	var all []core.SessionID
	eligible := false
	for _, x := range q.After.Sessions {
		if _, stands := priority(x, sc); stands {
			all, eligible = append(all, core.SessionID(x.Id)), eligible || !q.After.excluded(x)
		}
	}
	_, campaigning := c.Campaigning(sc.Spec.Id)
	_, found := q.g.FirstCandidate(sc.Spec.Id, nil)
	q.answer("Campaigning and FirstCandidate for "+sc.Spec.Id, []any{core.SortedKeys(campaigning), found}, []any{all, eligible})
}
