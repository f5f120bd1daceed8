package summary

import (
	"cmp"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// State says why a scope is not served. It can change during one outage.
type State int

// The states of a scope that is not served.
const (
	Loading State = iota // it is being opened or waits for its turn, and no attempt has failed
	Vacant               // nobody can lead it
	Failing              // an attempt has failed since it was last served
)

func (s State) String() string { return [...]string{"loading", "vacant", "failing"}[s] }

// UnservedScope is a scope that needs service and does not get it.
type UnservedScope struct {
	ID    string
	State State
	registry.Outage
}

func unservedScope(e *registry.CensusEntry) UnservedScope {
	return UnservedScope{e.Scope.Spec.Id, StateOf(e), e.Outage}
}

// StateOf returns the state of a scope that is not served.
func StateOf(e *registry.CensusEntry) State {
	switch {
	case e.Outage.Failing:
		return Failing
	case e.Leader != nil, e.Vacancy.Queued, e.Vacancy.Reason == registry.VacantStarting, e.Vacancy.Reason == registry.VacantForming:
		return Loading
	}
	return Vacant
}

// Group counts unserved scopes.
type Group struct {
	Scopes  int
	Longest time.Duration

	sinceWall int64
	attempts  uint32
	examples  []string
}

func (g *Group) merge(other Group) {
	if other.Scopes > 0 && (g.Scopes == 0 || other.sinceWall < g.sinceWall) {
		g.sinceWall = other.sinceWall
	}
	g.Scopes, g.Longest, g.attempts = g.Scopes+other.Scopes, max(g.Longest, other.Longest), max(g.attempts, other.attempts)
	for _, id := range other.examples {
		g.examples = withExample(g.examples, id)
	}
}

func (g Group) since() *timestamppb.Timestamp {
	if g.Scopes == 0 {
		return nil
	}
	return timestamppb.New(time.Unix(0, g.sinceWall))
}

// Unserved has a group for each [State].
type Unserved [Failing + 1]Group

func (u *Unserved) add(s UnservedScope) {
	u[s.State].merge(Group{1, s.For, s.SinceWall, s.Attempts, []string{s.ID}})
}

func (u *Unserved) merge(other *Unserved) {
	for state := range u {
		u[state].merge(other[state])
	}
}

func (u *Unserved) longest() time.Duration {
	return max(u[Loading].Longest, u[Vacant].Longest, u[Failing].Longest)
}

func (u *Unserved) total() (all Group) {
	for _, g := range u {
		all.merge(g)
	}
	return all
}

// FailingProto describes the failing scopes. It returns nil if there are none.
func (u *Unserved) FailingProto() *controlpb.FailingScopes {
	g := u[Failing]
	if g.Scopes == 0 {
		return nil
	}
	return &controlpb.FailingScopes{Count: uint32(g.Scopes), Examples: g.examples, Since: g.since(), Attempts: g.attempts}
}

// OtherUnserved returns at most n unserved scopes outside sets: global-control, and then the oldest outages, so that a new outage
// does not end an older one's alert. rest counts the others, and the shards of the sets beyond [MaxSets].
func (s *Summary) OtherUnserved(n int) (first []UnservedScope, rest *Unserved) {
	if n > 0 {
		slices.SortFunc(s.otherUnserved, func(a, b UnservedScope) int {
			if a.ID == core.GlobalControl || b.ID == core.GlobalControl {
				return ByImportance(a.ID, b.ID)
			}
			return cmp.Or(cmp.Compare(a.SinceWall, b.SinceWall), cmp.Compare(a.ID, b.ID))
		})
	}
	n, rest = min(n, len(s.otherUnserved)), &Unserved{}
	rest.merge(&s.omittedSets)
	for _, scope := range s.otherUnserved[n:] {
		rest.add(scope)
	}
	return s.otherUnserved[:n], rest
}
