package registry

import (
	"cmp"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// A process is the sessions of one member that have the same name. The name counts only within the member, so no member
// can take what is addressed to another.

// The results of [SessionStatus.Health].
const (
	HealthLive         = "live"
	HealthCordoned     = "cordoned"
	HealthDraining     = "draining"
	HealthUnresponsive = "unresponsive"
)

// Health derives the health of a process from its session. If several states apply, it returns the worst.
func (s SessionStatus) Health() string {
	switch {
	case s.Noted:
		return HealthUnresponsive
	case s.Draining:
		return HealthDraining
	case s.Cordoned:
		return HealthCordoned
	}
	return HealthLive
}

// answersTo reports whether a session has a process name. An empty name means any.
func (s *session) answersTo(process string) bool { return process == "" || process == s.name }

// validateProcess checks a member id and the name of one of its processes. Both may be empty.
func validateProcess(memberField, member, processField, process string) error {
	switch {
	case member != "":
		return cmp.Or(core.CheckMemberID(memberField, member), core.CheckProcess(processField, process))
	case process != "":
		return core.Invalid(memberField, "empty, but the name of a process counts only within its member; name the member too")
	}
	return nil
}

// successorOf returns the successor that a transfer names.
func (g *Registry) successorOf(c *logpb.Transfer, sc *scope) (successor, *core.Error) {
	if c.ToProcess == "" {
		return successor{c.ToMember, c.ToSession}, nil
	}
	if l := sc.leader; l.MemberId == c.ToMember && l.name == c.ToProcess && !l.barred {
		return successor{l.MemberId, l.Id}, nil
	}
	s := g.bestOf(c.ToMember, sc, func(s *session) bool { return s.name != c.ToProcess || s.Noted }).session
	if s == nil {
		return successor{}, core.Refuse(core.CodeConflict,
			"process %q has no responsive session, does not campaign for the scope, is cordoned, is backing off, or leads too many scopes",
			core.ProcessID(c.ToMember, c.ToProcess))
	}
	return successor{s.MemberId, s.Id}, nil
}

// Campaigning describes the live sessions that campaign for any of the declared scopes, sorted by id. It includes those
// that cannot be elected.
func (g *Registry) Campaigning(scopes []string) (found []SessionStatus) {
	barred, seen, ids := g.barredSlates(), map[*slate]bool{}, map[core.SessionID]bool{}
	for _, id := range scopes {
		sc := g.scopes[id]
		if sc == nil {
			continue
		}
		for _, l := range append(g.slates.selecting(sc), barred.selecting(sc)...) {
			if seen[l] {
				continue
			}
			seen[l] = true
			for _, x := range l.stands {
				ids[x.session.id()] = true
			}
		}
	}
	for _, id := range core.SortedKeys(ids) {
		s, _ := g.Session(id)
		found = append(found, s)
	}
	return found
}
