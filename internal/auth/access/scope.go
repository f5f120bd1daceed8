package access

import (
	"fmt"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// MayStand returns nil if the caller's member may campaign with this selector and priority. A nil selector selects
// all scopes.
func (c Caller) MayStand(sel *logpb.Selector, priority int32) error {
	if c.Member == "" {
		return c.denied(string(RoleMember), "")
	}
	for _, g := range c.Grants {
		if g.covers(sel, priority) {
			return nil
		}
	}
	reason := "no single grant of this member covers all of these scopes at that priority"
	if sel.GetKind() == core.KindShard && sel.GetNamespace() != "" {
		reason += "; add " + clip(core.KindShard+"/"+sel.GetNamespace()+"/*") + " to its scopes in access.grants"
	}
	if id := sel.GetId(); id != "" {
		reason = fmt.Sprintf("no grant of this member covers it; use another member's cluster file (MEMBER.json), or "+
			"add %s to its scopes in access.grants", orSiblings(id))
		if c.entry != "" {
			reason = fmt.Sprintf("add {%s, roles: [mesh.member], member: %s, scopes: [%q]} to access.grants", c.entry, c.Member, clipName(id))
		}
	}
	if slices.ContainsFunc(c.Grants, func(g Grant) bool { return g.covers(sel, -core.MaxPriority) }) {
		reason = "this member's grants allow only a lower priority; use one, or raise maxPriority in access.grants"
	}
	return c.denied(fmt.Sprintf("a grant for %s at priority %d", describe(sel), priority), reason)
}

// MayDeclare returns nil if the caller's member may create the scope with the id, kind and labels of sel. A grant
// must cover the id itself, whatever kind and labels the caller names. Only [EveryScope] allows the kinds shard and
// global on ids that do not imply them.
func (c Caller) MayDeclare(sel *logpb.Selector) error {
	if c.Member == "" {
		return c.denied(string(RoleMember), "")
	}
	if slices.ContainsFunc(c.Grants, func(g Grant) bool { return g.declares(sel) }) {
		return nil
	}
	id := sel.GetId()
	reason := fmt.Sprintf("no grant of this member covers this id; use another member's cluster file (MEMBER.json), "+
		"add %s to its scopes in access.grants, or have an administrator declare the scope", orSiblings(id))
	if kind := sel.GetKind(); (kind == core.KindShard || kind == core.KindGlobal) && kind != impliedBy(id).kind {
		reason = fmt.Sprintf("the kind shard is reserved for ids under shard/, and the kind global for %s; choose another kind", core.GlobalControl)
	}
	return c.denied("a grant to declare "+describe(sel), reason)
}

// MayLead returns nil if a grant of the caller's member covers this declared scope.
func (c Caller) MayLead(scope *logpb.ScopeSpec) error {
	return c.mayLead(c.validGrants(), scope)
}

func (c Caller) mayLead(grants []Grant, scope *logpb.ScopeSpec) error {
	known := facts{id: scope.GetId(), kind: scope.GetKind(), labels: scope.GetLabels()}
	if c.Member != "" && slices.ContainsFunc(grants, func(g Grant) bool { return g.matches(known) }) {
		return nil
	}
	return c.denied("a grant for scope "+clip(known.id), "no grant of this member covers the scope any more; resign it, or restore the grant in access.grants")
}

func (c Caller) validGrants() []Grant {
	return slices.DeleteFunc(slices.Clone(c.Grants), func(g Grant) bool { return g.check() != nil })
}

// MayRenew returns nil if the caller's grants still cover everything that the session campaigns for and leads. A node
// must not renew a session that fails this check. The session then expires, which ends its leaderships without
// cutting short the lease that the member already holds. A session that is not live passes.
func (c Caller) MayRenew(g *registry.Registry, id core.SessionID) error {
	session, _ := g.Session(id)
	for _, stand := range session.Stands {
		if err := c.MayStand(stand.GetSelector(), stand.GetPriority()); err != nil {
			return err
		}
	}
	grants := c.validGrants()
	if session.Led == 0 || slices.ContainsFunc(grants, func(g Grant) bool { return g.ID == EveryScope }) {
		return nil
	}
	// A session keeps leading a scope after it has withdrawn its candidacy.
	if lost := g.FirstLedBy(id, func(spec *logpb.ScopeSpec) bool { return c.mayLead(grants, spec) != nil }); lost != nil {
		return c.mayLead(grants, lost)
	}
	return nil
}

// above returns the pattern that matches an id and its siblings. For an id without a parent it returns the id, because
// advice must not lead to a grant for every scope.
func above(id string) string {
	if at := strings.LastIndexByte(id, '/'); at > 0 {
		return id[:at] + "/*"
	}
	return id
}

func orSiblings(id string) string {
	if above(id) == id {
		return clip(id)
	}
	return clip(id) + " or a pattern like " + clip(above(id))
}

// describe says in words what a selector selects.
func describe(sel *logpb.Selector) string {
	var all []string
	for _, c := range []struct{ name, value string }{{"id", sel.GetId()}, {"kind", sel.GetKind()}, {"namespace", sel.GetNamespace()}} {
		if c.value != "" {
			all = append(all, c.name+" "+clip(c.value))
		}
	}
	if n := len(sel.GetLabels()); n > 0 {
		all = append(all, fmt.Sprintf("%d labels", n))
	}
	if len(all) == 0 {
		return "every scope"
	}
	return "scopes with " + strings.Join(all, ", ")
}
