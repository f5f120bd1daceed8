package sim

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// leadership names a scope with a session that led it.
type leadership struct {
	scope   string
	session core.SessionID
}

// sessionStands are the stands of one session according to the log. A stand or withdrawal
// counts only if its number is higher than all before.
type sessionStands struct {
	latest uint64
	stands []*logpb.Stand
}

// followStands applies the stands and withdrawals in the entries up to g's revision.
func (w *World) followStands(g *registry.Registry, sessions []registry.SessionStatus) {
	ref := &w.checks.reference
	opens := map[string][]*logpb.OpenSession{}
	for i := max(ref.revision+1, w.relocatedAt); i <= min(g.Revision(), w.checks.chronicle.Last()); i++ {
		for _, c := range w.checks.chronicle.Commands(i) {
			if o := c.GetOpenSession(); o != nil {
				opens[o.MemberId] = append(opens[o.MemberId], o)
			}
		}
	}
	for _, s := range sessions {
		// If several commands tried to open a session, it is unknown which one did.
		if o := opens[s.MemberID]; len(o) == 1 && !slices.ContainsFunc(ref.statuses, func(had registry.SessionStatus) bool { return had.ID == s.ID }) {
			ref.stands[s.ID] = &sessionStands{stands: slices.Clone(o[0].Stands)}
		}
	}
	for i := max(ref.revision+1, w.relocatedAt); i <= min(g.Revision(), w.checks.chronicle.Last()); i++ {
		for _, c := range w.checks.chronicle.Commands(i) {
			if ref.tooOld[logged{i, c.RequestId}] {
				continue
			}
			if s := c.GetStand(); s != nil {
				ref.changeStand(s.Session, s.Number, s.Selector, s)
			}
			if s := c.GetWithdraw(); s != nil {
				ref.changeStand(s.Session, s.Number, s.Selector, nil)
			}
		}
	}
}

func (r *reference) changeStand(session, number uint64, sel *logpb.Selector, stand *logpb.Stand) {
	s := r.stands[core.SessionID(session)]
	if s == nil || number <= s.latest {
		return
	}
	s.latest = number
	s.stands = slices.DeleteFunc(s.stands, func(o *logpb.Stand) bool { return proto.Equal(o.Selector, sel) })
	if stand != nil {
		s.stands = append(s.stands, stand)
	}
}

// standsFor returns the highest priority with which a session is known to stand for a scope.
func (r *reference) standsFor(id core.SessionID, spec *logpb.ScopeSpec) (priority int32, stands bool) {
	if s := r.stands[id]; s != nil {
		for _, st := range s.stands {
			if transition.Selects(st.Selector, spec) && (!stands || st.Priority > priority) {
				priority, stands = st.Priority, true
			}
		}
	}
	return priority, stands
}

// changesCandidates reports whether a command changes who can be elected for what.
func changesCandidates(c *logpb.Command) bool {
	return changesEligibility(c) || c.GetStand() != nil || c.GetWithdraw() != nil || c.GetDeclareScopes() != nil || len(c.GetResign().GetRests())+len(c.GetResign().GetReady()) > 0
}

// asks reports whether a command may ask a holder for its scope.
func asks(c *logpb.Command) bool {
	return c.GetTransfer() != nil || c.GetCancelTransfer() != nil || c.GetCordon() != nil || c.GetRetireScopes() != nil ||
		c.GetAssign() != nil || c.GetFollowAssignments() != nil
}

// checkElections compares the election of the entry that g applied with the rule, if that
// entry directly follows the reference.
func (w *World) checkElections(g *registry.Registry, tokens []core.Token, sessions []registry.SessionStatus) {
	ref := &w.checks.reference
	commands := w.checks.chronicle.Commands(g.Revision())
	if g.Revision() != ref.revision+1 || slices.ContainsFunc(commands, changesCandidates) {
		return
	}
	t, ok := ref.onlyElection(tokens)
	if !ok || isTask(t.Scope) || ref.stands[t.Session] == nil { // the registry may have refused a candidacy for a task
		return
	}
	if slices.Contains(ref.scopes[t.Scope].rests, uint64(t.Session)) {
		w.checks.rule.Rests(w.Now, t)
	}
	now := map[core.SessionID]*registry.SessionStatus{}
	for i := range sessions {
		now[sessions[i].ID] = &sessions[i]
	}
	var all []check.Candidate
	former := ref.leaders[t.Scope]
	request, wasAsked := ref.asked[t.Scope]
	asked, canLead, canStay := request.To, false, false
	for i := range ref.statuses {
		if s := &ref.statuses[i]; now[s.ID] != nil {
			if c, ok := ref.candidate(t, s, now[s.ID]); ok && !w.leadsMost(s.Led) {
				c.Asked = c.GaveUp && wasAsked
				ref.place(&c, g, t)
				all = append(all, c)
				canLead = canLead || s.MemberID == asked && !s.Noted && s.ID != former.Session && (c.Assigned || request.Reason != core.AskAssign)
				canStay = canStay || c.GaveUp && !s.Noted
			}
		}
	}
	switch last, in := now[former.Session], ref.intents[former.Fence]; {
	case ref.rules < modernRules && (wasAsked || in.mayBeCancelled):
	case slices.ContainsFunc(commands, asks): // the request may have changed in the same entry
	case wasAsked && ref.cancelledAt[t.Scope] == g.Revision(): // by the registry, for example because the successor was late
	case !wasAsked && t.Session == former.Session && (in.mayBeCancelled || w.relocatedAt > 0): // after a jump the chronicle cannot name the commands of a revision
	case !wasAsked && in.cancelled && canStay && resigns(commands, former.Fence) && t.IssuedAtWall-in.cancelledWall < operatorMemory:
		w.checks.handOver.MovedAnyway(w.Now, t)
	case asked == "":
		w.checks.rule.Elected(w.Now, t, all)
	case canLead && last != nil && !last.Noted && !ref.mayCallOff(g, t, request.Ask):
		w.checks.handOver.HandedOver(w.Now, asked, t)
	case resigns(commands, former.Fence):
		w.checks.handOver.Successor(w.Now, t, all)
	}
}

// onlyElection returns the election of an entry that has only one: with several, each changes
// the input of the next.
func (r *reference) onlyElection(tokens []core.Token) (core.Token, bool) {
	var t core.Token
	n := 0
	for i := range tokens {
		if tokens[i].Fence > r.fence {
			t = tokens[i]
			n++
		}
	}
	return t, n == 1 && t.Fence == r.fence+1 && r.scopes[t.Scope] != nil
}

// candidate returns a session as it was before the entry, if it could certainly win the
// election that gave t. now is the session after the entry.
func (r *reference) candidate(t core.Token, s, now *registry.SessionStatus) (check.Candidate, bool) {
	priority, stands := r.standsFor(s.ID, r.scopes[t.Scope].spec)
	gaveUp := s.ID == r.leaders[t.Scope].Session
	switch {
	case slices.Contains(r.scopes[t.Scope].rests, uint64(s.ID)), !stands, now.Noted != s.Noted, s.Cordoned, now.Cordoned, s.Ineligible != "", now.Ineligible != "":
		return check.Candidate{}, false
	case !gaveUp && r.led[leadership{t.Scope, s.ID}]: // it may be the one that gave the scope up last
		return check.Candidate{}, false
	}
	c := check.Candidate{Session: s.ID, Silent: s.Noted, Priority: priority, Led: s.Led, Weight: int(s.Weight),
		GaveUp: gaveUp, Preferred: s.MemberID == r.scopes[t.Scope].spec.PreferredMember}
	gained := 0
	if s.ID == t.Session {
		gained = 1
	}
	if now.Led != s.Led+gained {
		c.Led = -1 // it lost other scopes in the same entry, before or after
	}
	return c, true
}

// asked is the request to a holder, and since when it stands.
type asked struct {
	core.Ask
	fence   uint64
	since   int64
	dueWall int64
}

// followAsks notes what holders are asked for.
func (w *World) followAsks(scopes []registry.ScopeStatus) {
	ref := &w.checks.reference
	before := ref.asked
	ref.asked = map[string]asked{}
	for i := range scopes {
		s := &scopes[i]
		if s.Ask == nil || !s.Led {
			continue
		}
		now := asked{*s.Ask, s.Leader.Fence, w.Now, s.DueWall}
		if had := before[s.Spec.Id]; had.Ask == now.Ask && had.fence == now.fence {
			now.since = had.since
		}
		ref.asked[s.Spec.Id] = now
		if now.Preparing {
			w.probe("successor prepares")
		} else {
			w.checkAnswered(s.Leader, now)
		}
		// Lifting a cordon does not withdraw a request that is final, or that makes the leader exit.
		if !now.Final && !w.exitsOnHandover(s.Leader.Session) {
			w.checks.handOver.Asked(w.Now, s.Leader, *s.Ask, ref.cordonsSession(s.Leader.Session))
		}
	}
}

// checkAnswered checks whether an undisturbed holder still has a scope that it was asked for
// long ago.
func (w *World) checkAnswered(t core.Token, a asked) {
	m := w.memberWith(t.Session)
	if m == nil || m.deaf() && !a.Final {
		return
	}
	patience := 2*w.scenario.unledFor(m.ttl) + w.scenario.Workload.FinishMax.D()
	if a.Final {
		patience = w.scenario.unledFor(m.ttl)
	}
	if a.since <= w.Now-int64(patience) && w.undisturbed(m) {
		w.checks.handOver.Unanswered(w.Now, t, patience)
	}
}

func (w *World) exitsOnHandover(id core.SessionID) bool {
	return slices.ContainsFunc(w.checks.reference.statuses, func(s registry.SessionStatus) bool {
		return s.ID == id && s.Labels[registry.ExitsOnHandoverLabel] != ""
	})
}

// leadsMost reports whether a session that leads so many scopes may not be elected for another.
func (w *World) leadsMost(led int) bool { return led >= cmp.Or(w.scenario.Limits.Leads, core.MaxLeads) }
