package registry

import (
	"cmp"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// This file answers questions about members and processes from a census, in one pass over its scopes.

// Holder is a member with all its sessions or, if Process is set, with the sessions that have this process name.
type Holder struct{ MemberID, Process string }

func (h Holder) has(s *session) bool {
	return s.MemberId == h.MemberID && (h.Process == "" || s.Name == h.Process)
}

// Holders describes members and processes as [Registry.Group] does, but sets only the counts of a process.
func (c *Census) Holders(wanted []Holder) map[Holder]*MemberStatus {
	all := make(map[Holder]*MemberStatus, len(wanted))
	for _, h := range wanted {
		if all[h] = new(MemberStatus); h.Process == "" {
			*all[h] = objectionsTo(&c.objections, h.MemberID)
		}
	}
	if len(all) > 0 {
		c.countLeaderships(all)
	}
	return all
}

func (c *Census) countLeaderships(all map[Holder]*MemberStatus) {
	type account struct {
		Holder
		*MemberStatus
		leader *session
	}
	x, accounts := c.indexCandidacies(), map[uint64][]account{}
	for _, s := range x.sessions {
		for _, h := range []Holder{{s.MemberId, ""}, {s.MemberId, s.Name}} {
			if m := all[h]; m != nil {
				m.Sessions++
				accounts[s.Id] = append(accounts[s.Id], account{h, m, s})
			}
		}
	}
	var sc scope
	for _, p := range c.listing.scopes {
		for _, a := range accounts[p.Leader] {
			a.Leads++
			if p.Ask != nil {
				a.HandingOver++
			}
			sc = scope{Scope: p, LeaderSession: a.leader}
			if !c.canLeave(&sc, a.Holder, x) {
				a.Stuck++
			}
		}
	}
}

// canLeave is the election's CanMoveExcept for the sessions of a holder.
func (c *Census) canLeave(sc *scope, from Holder, x *censusIndex) bool {
	if c.objections.WaitsForLease(sc, "") {
		return true
	}
	if c.diagnosis.forming || c.cordons[sc.Spec.Id] != nil {
		return false
	}
	return slices.ContainsFunc(c.contendersFor(sc, x).eligible, func(all *grades) bool {
		return hasOutsider(x.successorsAmong(all), sc, from) || c.receiverHasRoom(all[gradeAtCapacity], sc, from)
	})
}

// successorsAmong returns the responsive sessions with room, sorted by member and process.
func (x *censusIndex) successorsAmong(all *grades) []*session {
	found, known := x.successors[all]
	if !known {
		found = slices.Concat(all[gradeStarting], all[gradeReady])
		slices.SortFunc(found, func(a, b *session) int {
			return cmp.Or(cmp.Compare(a.MemberId, b.MemberId), cmp.Compare(a.Name, b.Name))
		})
		x.successors[all] = found
	}
	return found
}

// hasOutsider reports whether a scope may go to a successor of another holder. The holder's own sessions are adjacent, so a
// search from both ends never passes over them.
func hasOutsider(successors []*session, sc *scope, from Holder) bool {
	for i := 0; i < len(successors) && !from.has(successors[i]); i++ {
		if !sc.PassesOver(successors[i]) {
			return true
		}
	}
	for i := len(successors) - 1; i >= 0 && !from.has(successors[i]); i-- {
		if !sc.PassesOver(successors[i]) {
			return true
		}
	}
	return false
}

// receiverHasRoom reports whether a shard is being handed over to one of the sessions at capacity, which counts it already.
func (c *Census) receiverHasRoom(atCapacity []*session, sc *scope, from Holder) bool {
	at, found := slices.BinarySearchFunc(atCapacity, sc.ReceiverID(), func(s *session, id uint64) int { return cmp.Compare(s.Id, id) })
	if !found {
		return false
	}
	s := atCapacity[at]
	f := c.diagnosis.fitness(s)
	return !f.full && !f.overCapacity && !s.Noted && !from.has(s) && !sc.PassesOver(s)
}

// KnownMembers is [Registry.KnownMembers].
func (c *Census) KnownMembers() []string {
	live := make([]string, len(c.listing.sessions))
	for i, s := range c.listing.sessions {
		live[i] = s.MemberId
	}
	return knownMembers(live, c.objections.State)
}

// Cordoned is [Registry.Cordoned].
func (c *Census) Cordoned() []string { return core.SortedKeys(c.objections.State.Cordoned) }

// Draining describes the members that are being drained, by id.
func (c *Census) Draining() map[string]*MemberStatus {
	return c.Members(core.SortedKeys(c.objections.State.Draining))
}

// Members is like [Census.Holders] for members alone.
func (c *Census) Members(ids []string) map[string]*MemberStatus {
	wanted := make([]Holder, len(ids))
	for i, id := range ids {
		wanted[i].MemberID = id
	}
	found, all := c.Holders(wanted), make(map[string]*MemberStatus, len(ids))
	for _, h := range wanted {
		all[h.MemberID] = found[h]
	}
	return all
}

// Campaigning returns the sorted ids of the declared scopes that match a pattern, and the sessions that campaign for any of
// them. It includes the sessions that cannot be elected.
func (c *Census) Campaigning(pattern string) (scopes []string, sessions map[core.SessionID]bool) {
	x, seen := c.indexCandidacies(), map[*tables.CandidacyList]bool{}
	sessions = map[core.SessionID]bool{}
	var sc scope
	for _, p := range c.listing.scopes {
		if !core.MatchScope(pattern, p.Spec.Id) {
			continue
		}
		scopes, sc = append(scopes, p.Spec.Id), scope{Scope: p}
		if !x.turnTo(&sc) {
			continue
		}
		for _, l := range append(x.eligible.Matching(&sc), x.barred.Matching(&sc)...) {
			if seen[l] {
				continue
			}
			seen[l] = true
			for _, candidacy := range l.Candidacies {
				sessions[candidacy.Session.ID()] = true
			}
		}
	}
	slices.Sort(scopes)
	return scopes, sessions
}

// LedBy is [Registry.LedBy] for many sessions. Its result has the order of the argument.
func (c *Census) LedBy(sessions []core.SessionID, n int) [][]string {
	first := make(map[uint64]*tables.FirstIDs, len(sessions))
	for _, id := range sessions {
		first[uint64(id)] = &tables.FirstIDs{N: n}
	}
	for _, p := range c.listing.scopes {
		if ids := first[p.Leader]; ids != nil {
			ids.Add(p.Spec.Id)
		}
	}
	led := make([][]string, len(sessions))
	for i, id := range sessions {
		led[i] = first[uint64(id)].Sorted()
	}
	return led
}
