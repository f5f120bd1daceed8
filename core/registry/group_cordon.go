package registry

import (
	"cmp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A group cordon applies to the sessions of one process, or to all sessions with one label. It works like the cordon of
// a member, and is independent of it. A process keeps its cordon when it opens a new session, so the cordon is stored by
// name and removed only when the process has been gone for long.

// groupCordonBytes is more than a group cordon takes in a snapshot.
const groupCordonBytes = 1280

func validateCordon(c *logpb.Cordon) error {
	switch {
	case c.Drain && !c.Cordoned:
		return core.Invalid("drain", "a drain needs a cordon; set cordoned too")
	case c.WithinNs != nil && !c.Drain:
		return core.Invalid("within", "applies only to a drain; set drain too")
	case c.Label == "":
		return cmp.Or(validateWithin(c.WithinNs), core.CheckMemberID("memberId", c.MemberId), core.CheckProcess("process", c.Process))
	case c.MemberId != "" || c.Process != "":
		return core.Invalid("label", "cannot be combined with a member or a process; name only one")
	}
	return cmp.Or(validateWithin(c.WithinNs), core.CheckLabel("label", c.Label))
}

// group is what a cordon applies to. Both Cordon and GroupCordon describe one.
type group interface {
	GetMemberId() string
	GetProcess() string
	GetLabel() string
}

// groupKey is unique, because only labels contain '='.
func groupKey(c group) string {
	return cmp.Or(c.GetLabel(), core.ProcessID(c.GetMemberId(), c.GetProcess()))
}

func (s *session) processID() string { return core.ProcessID(s.MemberId, s.name) }

func (s *session) in(c group) bool {
	if key, value, labelled := strings.Cut(c.GetLabel(), "="); labelled {
		return s.Labels[key] == value
	}
	return s.MemberId == c.GetMemberId() && s.answersTo(c.GetProcess())
}

// sessionsIn lists the live sessions of a group, oldest first.
func (g *Registry) sessionsIn(c group) (found []*session) {
	ids := g.members[c.GetMemberId()]
	if c.GetLabel() != "" {
		ids = g.SessionsAfter(0, len(g.sessions))
	}
	for _, id := range ids {
		if s := g.sessions[id]; s.in(c) {
			found = append(found, s)
		}
	}
	return found
}

// groupCordonsOf lists the group cordons that apply to a session.
func (g *Registry) groupCordonsOf(s *session) (found []*logpb.GroupCordon) {
	if len(g.state.GroupCordons) == 0 {
		return nil
	}
	if c := g.state.GroupCordons[s.processID()]; c != nil {
		found = append(found, c)
	}
	for _, key := range core.SortedKeys(s.Labels) {
		if c := g.state.GroupCordons[key+"="+s.Labels[key]]; c != nil {
			found = append(found, c)
		}
	}
	return found
}

// cordonedBy returns the member, MEMBER/PROCESS or KEY=VALUE by which a session is cordoned. It is empty if there is none.
func (g *Registry) cordonedBy(s *session) string {
	if g.state.Cordoned[s.MemberId] {
		return s.MemberId
	}
	if all := g.groupCordonsOf(s); len(all) > 0 {
		return groupKey(all[0])
	}
	return ""
}

// draining reports whether any drain applies to a session.
func (g *Registry) draining(s *session) bool {
	return g.state.Draining[s.MemberId] || s.barred && slices.ContainsFunc(g.groupCordonsOf(s), (*logpb.GroupCordon).GetDrain)
}

// drainWithin returns the shortest time limit of the drains that apply to a session.
func (g *Registry) drainWithin(s *session) (ns int64, bounded bool) {
	ns, bounded = g.state.DrainWithinNs[s.MemberId]
	if !s.barred {
		return ns, bounded
	}
	for _, c := range g.groupCordonsOf(s) {
		if c.WithinNs != nil && (!bounded || *c.WithinNs < ns) {
			ns, bounded = *c.WithinNs, true
		}
	}
	return ns, bounded
}

func (g *Registry) cordonGroup(c *logpb.Cordon) *core.Error {
	old, sessions := g.state.GroupCordons[groupKey(c)], g.sessionsIn(c)
	if !c.Cordoned {
		g.uncordonGroup(old, core.ReasonUncordon)
		return nil
	}
	if old == nil && c.Process != "" && len(sessions) == 0 {
		return core.Refuse(core.CodeNotFound, "process %q has no live session; check its name", groupKey(c))
	}
	if old == nil && len(g.state.GroupCordons) >= core.MaxGroupCordons && !g.dropOldestGone() {
		return core.OverLimit("cordoned", "%d processes and labels are cordoned; lift a cordon, or cordon by label", core.MaxGroupCordons)
	}
	next := &logpb.GroupCordon{MemberId: c.MemberId, Process: c.Process, Label: c.Label}
	if old != nil {
		next = proto.CloneOf(old)
	}
	if old == nil || c.Drain && !old.Drain {
		next.Drain, next.Actor, next.Why = c.Drain, g.command.Actor, g.command.Why
		g.recordGroup(core.EventMemberCordoned, next, cordonReason(c))
	}
	next.WithinNs = cmp.Or(c.WithinNs, next.WithinNs)
	g.state.GroupCordons[groupKey(c)] = next
	for _, s := range sessions {
		g.updateSession(s)
	}
	if c.Drain {
		g.startDrain(sessions, c.WithinNs)
	}
	return nil
}

func (g *Registry) uncordonGroup(c *logpb.GroupCordon, reason string) {
	if c == nil {
		return
	}
	delete(g.state.GroupCordons, groupKey(c))
	g.recordGroup(core.EventMemberUncordoned, c, reason)
	for _, s := range g.sessionsIn(c) {
		g.updateSession(s)
		g.withdrawDrain(s)
	}
	g.fillVacancies()
}

func (g *Registry) recordGroup(kind core.EventKind, c *logpb.GroupCordon, reason string) {
	g.recordMember(kind, c.MemberId, reason, core.Details{Process: c.Process, Label: c.Label}.String())
}

// trackGone records whether a cordoned process still has a session, after one was opened or has ended.
func (g *Registry) trackGone(s *session) {
	if len(g.state.GroupCordons) == 0 {
		return
	}
	if c := g.state.GroupCordons[s.processID()]; c != nil {
		c = proto.CloneOf(c)
		c.GoneNs = nil
		if len(g.sessionsIn(c)) == 0 {
			c.GoneNs = proto.Int64(g.entry.WallNs)
		}
		g.state.GroupCordons[s.processID()] = c
	}
}

func isGone(c *logpb.GroupCordon) bool { return c.GoneNs != nil }

// dropOldestGone removes the cordon of the process that has been gone longest, and reports whether there was one.
func (g *Registry) dropOldestGone() bool {
	var oldest *logpb.GroupCordon
	for _, key := range core.SortedKeysWhere(g.state.GroupCordons, isGone) {
		if c := g.state.GroupCordons[key]; oldest == nil || *c.GoneNs < *oldest.GoneNs {
			oldest = c
		}
	}
	g.uncordonGroup(oldest, core.ReasonProcessGone)
	return oldest != nil
}

// goneTooLong lists the cordoned processes that have been gone for [core.MaxGone] at wallNs.
func (g *Registry) goneTooLong(wallNs int64) []string {
	return core.SortedKeysWhere(g.state.GroupCordons, func(c *logpb.GroupCordon) bool {
		return isGone(c) && wallNs-*c.GoneNs >= int64(core.MaxGone)
	})
}

func (g *Registry) anyGroupCordon(wanted func(*logpb.GroupCordon) bool) (found bool) {
	core.SortedKeysWhere(g.state.GroupCordons, func(c *logpb.GroupCordon) bool {
		found = found || wanted(c)
		return false
	})
	return found
}

// AnyGone reports whether a process is cordoned that has no session any more.
func (g *Registry) AnyGone() bool { return g.anyGroupCordon(isGone) }

// GroupCordons lists the cordons of processes and labels, sorted. They must not be modified.
func (g *Registry) GroupCordons() (all []*logpb.GroupCordon) {
	for _, key := range core.SortedKeys(g.state.GroupCordons) {
		all = append(all, g.state.GroupCordons[key])
	}
	return all
}

// Group is like [Registry.Member] for the member, process or label that a cordon addresses. Cordoned and Draining
// describe only the cordon of that group itself.
func (g *Registry) Group(c *logpb.Cordon) MemberStatus {
	if c.Process == "" && c.Label == "" {
		return g.Member(c.MemberId)
	}
	own := g.state.GroupCordons[groupKey(c)]
	m := MemberStatus{Cordoned: own != nil, Draining: own.GetDrain(), Ineligible: g.Observation(c.MemberId).Ineligible()}
	g.countLeaderships(&m, c)
	return m
}

// DrainRequester returns who asked for the drain of a live session, and why. ok is false if that is no longer known.
func (g *Registry) DrainRequester(id core.SessionID) (actor, why string, ok bool) {
	s := g.sessions[id]
	if s == nil {
		return "", "", false
	}
	if g.state.Draining[s.MemberId] {
		r := g.DrainRecord(s.MemberId)
		return r.GetActor(), r.GetWhy(), r != nil
	}
	for _, c := range g.groupCordonsOf(s) {
		if c.Drain {
			return c.Actor, c.Why, true
		}
	}
	return "", "", false
}
