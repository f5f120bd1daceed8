package transition

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// CheckSnapshot checks that a registry which was restored from a snapshot of another gives the same answers. A snapshot
// holds no indexes, so this shows an index that the restore does not rebuild, or that the entries have not kept up.
func CheckSnapshot(live, restored *registry.Registry, fail Fail) {
	want, got := answersOf(live), answersOf(restored)
	for _, query := range core.SortedKeys(want) {
		if w, g := encoded(want[query]), encoded(got[query]); w != g {
			fail(check.FaithfulQueryProperty, "", "at revision %d, %s returns %s, but %s after a snapshot", live.Revision(), query, w, g)
		}
	}
}

// answersOf asks a registry the questions whose answers do not depend on the order of its lists.
func answersOf(g *registry.Registry) map[string][]any {
	sessions, scopes, vacant := g.Count()
	all := map[string][]any{
		"Count": {sessions, scopes, vacant, g.Asked(), g.IdleScopes(), g.UnmetAssignments()}, "Sessions": {g.Sessions()},
		"ShortestTTL": {g.ShortestTTL()}, "FastMembers": {g.FastMembers()}, "History.Last": {g.History().Last()},
	}
	add := func(query string, answers ...any) { all[query] = append(all[query], answers...) }
	now := g.History().Last().GetWallNs()
	for _, later := range []time.Duration{0, 5 * time.Second, core.MaxIdle} {
		at := now + int64(later)
		add("Overdue", g.Overdue(at, scopes))
		add("CollectionDue", g.CollectionDue(at))
		add("AnySettling", g.AnySettling(at))
	}
	for _, id := range g.SessionsAfter(0, sessions) {
		view, _ := g.View(id, 0)
		add("View", view)
	}
	for _, member := range g.KnownMembers() {
		add("Member", g.Member(member))
	}
	for _, name := range g.RemovedNodes() {
		add("RemovedNode", g.RemovedNode(core.NodeID(g.State().RemovedNodes[name])))
	}
	for _, r := range g.State().Replies {
		add("Reply", g.Reply(r.RequestId) != nil)
	}
	return all
}

// emptyIsNull removes a difference that a snapshot does not keep.
var emptyIsNull = strings.NewReplacer("[]", "null", "{}", "null")

func encoded(answers []any) string {
	data, err := json.Marshal(answers)
	if err != nil {
		panic(err) // an answer has a type that cannot be compared this way
	}
	return emptyIsNull.Replace(string(data))
}
