package registry

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// wantState checks that a scope is undeclared, led, idle or vacant, also after a restart.
func (s *script) wantState(scope, want string) {
	s.t.Helper()
	for _, g := range []*Registry{s.g, restoreCopy(s.t, s.g)} {
		var states []string
		if status, declared := g.Scope(scope); !declared {
			states = append(states, "undeclared")
		} else if status.Led {
			states = append(states, "led")
		}
		if g.Idle(scope) {
			states = append(states, "idle")
		}
		if slices.ContainsFunc(g.Vacancies(100), func(v ScopeStatus) bool { return v.Spec.Id == scope }) {
			states = append(states, "vacant")
		}
		if !slices.Equal(states, []string{want}) {
			s.t.Fatalf("%s is %v, want %s", scope, states, want)
		}
	}
}

func (s *script) collectAfter(d time.Duration) {
	s.t.Helper()
	s.wall += d
	due, before := s.g.CollectionDue(int64(s.wall)), len(s.g.scopes)
	s.applyUnchecked(&logpb.Command{RequestId: fmt.Sprint("collect-", s.g.Revision()), Base: s.g.Revision(), Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}})
	if removed := before - len(s.g.scopes); due != (removed > 0) {
		s.t.Fatalf("CollectionDue returned %v, and %d scopes were removed", due, removed)
	}
}

func TestWhichScopesAreIdleAndCollected(t *testing.T) {
	const expire, again = "expire 1 term=1 number=1", "open b; stand 2 scope=s declare=1"
	for name, tc := range map[string]struct{ commands, state string }{
		"its leader closed":                    {"close 1", "idle"},
		"its leader withdrew and resigned":     {"withdraw 1 scope=s; resign 1 s 1", "idle"},
		"its leader only withdrew":             {"withdraw 1 scope=s", "led"},
		"its leader died":                      {expire, "vacant"},
		"a later leader closed":                {expire + "; " + again + "; close 2", "idle"},
		"its leader backs off":                 {"resign 1 s 1 rests=s", "vacant"},
		"its leader backed off and then left":  {"resign 1 s 1 rests=s; withdraw 1 scope=s", "idle"},
		"a cordoned member wants it":           {"close 1; cordon b; " + again, "vacant"},
		"an administrator declared it too":     {"declare s; close 1", "vacant"},
		"it was declared while it was idle":    {"close 1; declare s quota=b", "vacant"},
		"a candidate could not declare it":     {"open b; stand 2 scope=s; close 2; close 1", "vacant"},
		"a leader campaigned for it by a kind": {"open b stands=custom; close 1; close 2", "vacant"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, "open a", "stand 1 scope=s declare=1")
			s.ok(strings.Split(tc.commands, "; ")...)
			s.collectAfter(core.MaxIdle - time.Second)
			s.wantState("s", tc.state)
			s.collectAfter(time.Second)
			s.wantState("s", strings.Replace(tc.state, "idle", "undeclared", 1))
		})
	}
}

func TestAnAssignedScopeMayBeIdleButIsNotRemoved(t *testing.T) {
	const assign, quota = "assign s to=a" + by, " declare=1 quota=a max-scopes=1"
	for name, tc := range map[string]struct{ commands, state string }{
		"assigned while led":       {assign + "; close 2", "idle"},
		"assigned while idle":      {"close 2; " + assign, "idle"},
		"its leader died":          {assign + "; expire 2 term=1 number=1", "vacant"},
		"assigned while abandoned": {"expire 2 term=1 number=1; " + assign, "vacant"},
	} {
		t.Run(name, func(t *testing.T) {
			s := newScript(t, "open ctl stands=global", "declare global-control", "open a", "stand 2 scope=s"+quota)
			s.ok(strings.Split(tc.commands, "; ")...)
			s.collectAfter(core.MaxIdle)
			s.ok("open a")
			s.refused("stand 3 scope=next"+quota, core.CodeLimit, "limits.scopesPerMember")
			s.wantState("s", tc.state)

			s.ok("assign s")
			s.wantState("s", tc.state)
			s.ok("stand 3 scope=next" + quota)
			s.wantState("s", "undeclared")
		})
	}
}

func TestACollectedScopeGetsAHigherFence(t *testing.T) {
	s := newScript(t, "open a", "stand 1 scope=s declare=1", "close 1")
	s.collectAfter(core.MaxIdle)
	if last := s.g.History().Last(); core.EventKind(last.Kind) != core.EventScopeRetired || last.Reason != core.ReasonScopeIdle {
		t.Errorf("the last record is %v", last)
	}
	s.ok("open a", "stand 2 scope=s declare=1")
	if token, _ := s.g.Token("s"); token.Fence != 2 {
		t.Errorf("the fence is %d, want 2", token.Fence)
	}
}

func TestAQuotaMakesRoomAmongTheMembersOwnUnwantedScopes(t *testing.T) {
	const quota = " declare=1 quota=a max-scopes=3"
	s := newScript(t, "open b", "stand 1 scope=theirs declare=1 quota=b", "close 1",
		"open a", "stand 2 scope=abandoned"+quota, "expire 2 term=1 number=1",
		"open a", "stand 3 scope=idle"+quota, "close 3", "open a", "stand 4 scope=s1"+quota)
	s.ok("stand 4 scope=s2" + quota)
	s.wantState("idle", "undeclared")
	s.wantState("abandoned", "vacant")
	s.ok("stand 4 scope=s3" + quota)
	s.wantState("abandoned", "undeclared")
	s.refused("stand 4 scope=s4"+quota, core.CodeLimit, "limits.scopesPerMember")
	s.wantState("theirs", "idle")
}

func TestMakingRoomSparesTheScopesOfTheCommand(t *testing.T) {
	s := newScript(t, "open a", "stand 1 scope=old declare=1 quota=a", "stand 1 scope=kept declare=1 quota=a", "close 1")
	open := s.command(coretest.Parse(t, "open a quota=a max-scopes=2"))
	for _, id := range []string{"kept", "new"} {
		open.GetOpenSession().Stands = append(open.GetOpenSession().Stands, &logpb.Stand{Selector: &logpb.Selector{Id: id}, Declare: true})
	}
	s.apply(open)
	s.wantState("old", "undeclared")
	s.wantState("kept", "led")
	s.wantState("new", "led")

	s.g.Limit(core.MaxViewBytes, Limits{Scopes: 2})
	s.ok("close 2", "declare kept permanent")
	s.wantState("new", "undeclared")
	s.wantState("kept", "vacant")
}
