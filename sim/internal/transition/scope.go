package transition

import (
	"cmp"
	"maps"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// demanded lists the scopes that candidacies may declare.
func demanded(stands ...*logpb.Stand) (ids []string) {
	for _, st := range stands {
		if id := st.Selector.GetId(); st.Declare && id != "" && !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids
}

// overScopeQuota applies if the named scopes do not fit into the command's quota, even when the member's unwanted
// scopes are removed.
func (s *Step) overScopeQuota(ids []string) refusal {
	b, quota := s.Before, s.command.Quota
	added := slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return b.scope(id) != nil })
	if quota == nil || len(added) == 0 {
		return refusal{}
	}
	kept := b.scopesWhere(func(sc *logpb.Scope) bool {
		return sc.DeclaredBy == quota.MemberId && (!b.unwanted(sc) || slices.Contains(ids, sc.Spec.Id))
	})
	return refusal{len(kept)+len(added) > int(cmp.Or(quota.Scopes, core.DefaultScopesPerMember)), core.CodeLimit}
}

// checkDemands checks the scopes that new candidacies name.
func (s *Step) checkDemands(stands ...*logpb.Stand) {
	for _, st := range stands {
		id := st.Selector.GetId()
		had, sc := s.Before.scope(id), s.After.scope(id)
		switch {
		case id == "":
		case !st.Declare:
			s.want(!sc.GetOnDemand(), id, "left %s on demand, although it could not declare it again", id)
		case had == nil:
			s.want(sc != nil && Selects(st.Selector, sc.Spec) && sc.DeclaredBy == s.command.Quota.GetMemberId(), id, "did not declare %s", id)
			leader := s.After.leader(sc)
			s.want(sc.GetOnDemand() == (leader == nil || names(leader, id)), id, "declared {%v}", sc)
		}
	}
}

func (s *Step) declare(c *logpb.DeclareScopes) {
	b := s.Before
	var reasons []refusal
	var added []string
	for _, spec := range c.Scopes {
		had := b.scope(spec.Id)
		if had == nil {
			added = append(added, spec.Id)
			continue
		}
		differs := had.Spec.Kind != spec.Kind || !maps.Equal(had.Spec.Labels, spec.Labels)
		reasons = append(reasons, refusal{retiring(had), core.CodeRetiring}, refusal{differs && !c.OnlyNew, core.CodeConflict})
	}
	if !s.accepted("", append(reasons, s.overScopeQuota(added), s.overScopeLimit(len(added)))...) {
		return
	}
	for _, spec := range c.Scopes {
		id, had, sc := spec.Id, b.scope(spec.Id), s.After.scope(spec.Id)
		if spec = declared(spec, had); had != nil && c.OnlyNew {
			spec = had.Spec
		}
		s.want(sc != nil && same(sc.Spec, spec) && !sc.OnDemand, id, "left {%v}", sc)
		s.want(s.command.Quota != nil || sc.GetDeclaredBy() == "", id, "left %s in a member's quota", id)
		s.want(had.GetLeader() == 0 || had.Fence == sc.GetFence(), id, "replaced the leader of %s", id)
	}
}

// overScopeLimit applies if the registry has no room for more scopes, after it has removed what it could.
func (s *Step) overScopeLimit(added int) refusal {
	left := len(s.Before.Scopes)
	for _, r := range s.Outcome.Records {
		if r.Reason == core.ReasonScopeIdle {
			left--
		}
	}
	return refusal{added > 0 && left+added > cmp.Or(s.Limits.Scopes, core.MaxScopes), core.CodeLimit}
}

func (s *Step) retire(c *logpb.RetireScopes) {
	unknown := slices.ContainsFunc(c.Scopes, func(id string) bool { return s.Before.scope(id) == nil && s.Before.job(id) == nil })
	if !s.accepted("", refusal{unknown, core.CodeNotFound}) {
		return
	}
	for _, id := range c.Scopes {
		had, sc := s.Before.scope(id), s.After.scope(id)
		if had.GetLeader() == 0 || s.Before.orphaned(had) {
			s.want(sc == nil, id, "did not remove the vacant scope %s", id)
			continue
		}
		s.want(retiring(sc) && sc.Fence == had.Fence && sc.Ask.ToMember == "", id, "did not ask the leader to release %s", id)
		s.checkDeadline(had, sc, c.WithinNs)
	}
}

func (s *Step) collect() {
	for _, sc := range s.Before.Scopes {
		id := sc.Spec.Id
		due := s.Before.unwanted(sc) && !sc.Abandoned && s.WallNs-sc.VacantSinceNs >= int64(core.MaxIdle)
		s.want(due == (s.After.scope(id) == nil), id, "must remove exactly the scopes that have been idle for long, but was wrong about {%v}", sc)
	}
}
