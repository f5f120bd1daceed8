package health

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/text/shellword"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// slowAssignment is how long an assignment may be unmet before it is reported.
const slowAssignment = 10 * time.Second

// ledByNodeTroubles reports the scopes that nodes keep from the applications that campaign for them.
func (a Advisor) ledByNodeTroubles(status *controlpb.ReadStatusResponse) []Trouble {
	held := status.GetLedByNode()
	if len(held) == 0 {
		return nil
	}
	first, scopes := held[0], each(held, (*controlpb.NodeLeadership).GetScope)
	waiting := Name(first.GetWaitingMember(), first.GetWaitingProcess())
	what := fmt.Sprintf("the node %s leads %s and does no work for it, while %s waits for it", first.GetNode(), first.GetScope(), waiting)
	them := first.GetScope()
	if n := max(int(status.GetLedByNodeCount()), len(held)); n > 1 {
		them = "these scopes or shards"
		what = fmt.Sprintf("nodes lead %s and do no work for them, while applications such as %s wait for them",
			firstOf(n, "scopes", scopes), waiting)
	}
	todo := "set `ledBy: members` for " + them + " in every node's configuration"
	if slices.Contains(scopes, "global-control") {
		todo += " (Helm: `--set globalControl=members`)"
	}
	return []Trouble{LedByNode.trouble(what, todo+", and restart the nodes one at a time", setsAndScopes(scopes)...)}
}

// judgePlacement reports cordoned scopes, drained zones, and each cause of lasting unmet assignments once. What an operator asked for is
// only a note.
func (a Advisor) judgePlacement(v *Verdict, status *controlpb.ReadStatusResponse) {
	if n := int(status.GetScopeCordonCount()); len(status.GetScopeCordons()) > 0 {
		first := status.GetScopeCordons()[0]
		ids, what := each(status.GetScopeCordons(), (*controlpb.ScopeCordon).GetScope), first.GetScope()+" is cordoned"+cordonReason(first)
		if n > 1 {
			what = firstOf(n, "scopes", ids) + " are cordoned"
		}
		v.Notes = append(v.Notes, shellword.Prose(what)+"; "+a.command(append([]string{"mesh", "scopes", "uncordon"}, each(asPatterns(ids), shellword.Name)...)...)+" allows a leader again")
	}
	for _, z := range status.GetDrainedZones() {
		undo := []string{"mesh", "zones", "undrain", shellword.Name(z.GetName())}
		if z.GetLabel() != "zone" {
			undo = append(undo, "--label", z.GetLabel())
		}
		state := "drained"
		if z.GetLeads() > 0 {
			state = "draining, and still leads " + count(int(z.GetLeads()), "scope", "scopes")
		}
		v.Notes = append(v.Notes, fmt.Sprintf("%s %s is %s; %s ends the drain", z.GetLabel(), shellword.Prose(z.GetName()), state, a.command(undo...)))
	}
	for _, x := range status.GetOrphanedAssignments() {
		set := prefixOf(x.GetScope()) + "*"
		v.addf(AssignmentUnmet, subjectOf(x.GetScope()), "start the coordinator, or let the cluster balance the shards with "+a.command("mesh", "assignments", "clear", shellword.Name(set)),
			"%s is not balanced: no coordinator leads %s, and its assignments keep too many shards on %s",
			set, x.GetCoordinatorScope(), Name(x.GetMemberId(), x.GetProcess()))
	}
	lasting := slices.DeleteFunc(slices.Clone(status.GetUnmetAssignments()), func(x *controlpb.Assignment) bool {
		return x.GetLeaderId() == "" || v.At.Sub(x.GetUnmetSince().AsTime()) <= slowAssignment // a vacancy is reported as such
	})
	lists := a.command("mesh", "assignments", "list", "--unmet") + " lists the unmet assignments"
	if total := int(status.GetUnmetAssignmentCount()); total > len(status.GetUnmetAssignments()) {
		lists = fmt.Sprintf("%s, %d in all", lists, total)
	}
	for _, group := range groupBy(lasting, (*controlpb.Assignment).GetReason) {
		switch what := unmet(group); registry.Obstacle(group[0].GetReason()) {
		case registry.ObstacleCordoned, registry.ObstacleHeld, registry.ObstacleRunningJob, registry.ObstacleHandover,
			registry.ObstacleSettling, registry.ObstacleQueued, registry.ObstacleForming:
			v.Notes = append(v.Notes, shellword.Prose(what)+"; "+lists)
		default:
			todo := fmt.Sprintf("check the assigned process, and that a coordinator leads %s and can choose another; %s", group[0].GetCoordinatorScope(), lists)
			v.add(AssignmentUnmet.trouble(what, todo, setsAndScopes(each(group, (*controlpb.Assignment).GetScope))...))
		}
	}
}

// asPatterns replaces the ids that differ only in their last segment by one pattern.
func asPatterns(ids []string) (patterns []string) {
	for _, group := range groupBy(ids, prefixOf) {
		if prefix := prefixOf(group[0]); len(group) > 1 && prefix != "" {
			group = []string{prefix + "*"}
		}
		patterns = append(patterns, group...)
	}
	return patterns
}

// prefixOf returns an id without its last segment. The segments . and .. are names like any other.
func prefixOf(id string) string {
	prefix, _ := path.Split(id)
	return prefix
}

// cordonReason returns the operator's reason in parentheses, if there is one.
func cordonReason(c *controlpb.ScopeCordon) string {
	if c.GetWhy() == "" {
		return ""
	}
	return fmt.Sprintf(" (%q)", c.GetWhy())
}

// unmet describes assignments that are not met for the same reason.
func unmet(group []*controlpb.Assignment) string {
	first := group[0]
	targets := groupBy(group, func(x *controlpb.Assignment) string { return Name(x.GetMemberId(), x.GetProcess()) })
	to := Name(first.GetMemberId(), first.GetProcess())
	if len(targets) > 1 {
		to += " and " + count(len(targets)-1, "other", "others")
	}
	return fmt.Sprintf("%s assigned to %s, but led by another process (%s: %s)",
		subject(each(group, (*controlpb.Assignment).GetScope), "is", "are"), to, first.GetReason(), first.GetDetail())
}
