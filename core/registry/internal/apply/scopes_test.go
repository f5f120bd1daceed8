package apply_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// wantState checks that a scope is undeclared, led, idle or vacant, also after a restart.
func wantState(s *registrytest.Script, scope, want string) {
	s.T.Helper()
	for _, g := range []*registry.Registry{s.Reg, registrytest.RestoreCopy(s.T, s.Reg)} {
		var states []string
		if status, declared := g.Scope(scope); !declared {
			states = append(states, "undeclared")
		} else if status.Led {
			states = append(states, "led")
		}
		if g.Idle(scope) {
			states = append(states, "idle")
		}
		if slices.ContainsFunc(g.Vacancies(100), func(v registry.ScopeStatus) bool { return v.Spec.Id == scope }) {
			states = append(states, "vacant")
		}
		if !slices.Equal(states, []string{want}) {
			s.T.Fatalf("%s is %v, want %s", scope, states, want)
		}
	}
}

func collectAfter(s *registrytest.Script, d time.Duration) {
	s.T.Helper()
	s.Wall += d
	due, before := s.Reg.CollectionDue(int64(s.Wall)), len(s.Machine().Scopes)
	s.ApplyUnchecked(&logpb.Command{RequestId: fmt.Sprint("collect-", s.Reg.Revision()), Base: s.Reg.Revision(), Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}})
	if removed := before - len(s.Machine().Scopes); due != (removed > 0) {
		s.T.Fatalf("CollectionDue returned %v, and %d scopes were removed", due, removed)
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
			s := registrytest.NewScript(t, "open a", "stand 1 scope=s declare=1")
			s.OK(strings.Split(tc.commands, "; ")...)
			collectAfter(s, core.MaxIdle-time.Second)
			wantState(s, "s", tc.state)
			collectAfter(s, time.Second)
			wantState(s, "s", strings.Replace(tc.state, "idle", "undeclared", 1))
		})
	}
}

func TestAnAssignedScopeMayBeIdleButIsNotRemoved(t *testing.T) {
	const assign, quota = "assign s to=a" + registrytest.AsCoordinator, " declare=1 quota=a max-scopes=1"
	for name, tc := range map[string]struct{ commands, state string }{
		"assigned while led":       {assign + "; close 2", "idle"},
		"assigned while idle":      {"close 2; " + assign, "idle"},
		"its leader died":          {assign + "; expire 2 term=1 number=1", "vacant"},
		"assigned while abandoned": {"expire 2 term=1 number=1; " + assign, "vacant"},
	} {
		t.Run(name, func(t *testing.T) {
			s := registrytest.NewScript(t, "open ctl stands=global", "declare global-control", "open a", "stand 2 scope=s"+quota)
			s.OK(strings.Split(tc.commands, "; ")...)
			collectAfter(s, core.MaxIdle)
			s.OK("open a")
			s.Refused("stand 3 scope=next"+quota, core.CodeLimit, "limits.scopesPerMember")
			wantState(s, "s", tc.state)

			s.OK("assign s")
			wantState(s, "s", tc.state)
			s.OK("stand 3 scope=next" + quota)
			wantState(s, "s", "undeclared")
		})
	}
}

func TestACollectedScopeGetsAHigherFence(t *testing.T) {
	s := registrytest.NewScript(t, "open a", "stand 1 scope=s declare=1", "close 1")
	collectAfter(s, core.MaxIdle)
	if last := s.Reg.History().Last(); core.EventKind(last.Kind) != core.EventScopeRetired || last.Reason != core.ReasonScopeIdle {
		t.Errorf("the last record is %v", last)
	}
	s.OK("open a", "stand 2 scope=s declare=1")
	if token, _ := s.Reg.Token("s"); token.Fence != 2 {
		t.Errorf("the fence is %d, want 2", token.Fence)
	}
}

func TestAQuotaMakesRoomAmongTheMembersOwnUnwantedScopes(t *testing.T) {
	const quota = " declare=1 quota=a max-scopes=3"
	s := registrytest.NewScript(t, "open b", "stand 1 scope=theirs declare=1 quota=b", "close 1",
		"open a", "stand 2 scope=abandoned"+quota, "expire 2 term=1 number=1",
		"open a", "stand 3 scope=idle"+quota, "close 3", "open a", "stand 4 scope=s1"+quota)
	s.OK("stand 4 scope=s2" + quota)
	wantState(s, "idle", "undeclared")
	wantState(s, "abandoned", "vacant")
	s.OK("stand 4 scope=s3" + quota)
	wantState(s, "abandoned", "undeclared")
	s.Refused("stand 4 scope=s4"+quota, core.CodeLimit, "limits.scopesPerMember")
	wantState(s, "theirs", "idle")
}

func TestMakingRoomSparesTheScopesOfTheCommand(t *testing.T) {
	s := registrytest.NewScript(t, "open a", "stand 1 scope=old declare=1 quota=a", "stand 1 scope=kept declare=1 quota=a", "close 1")
	open := s.Command(coretest.Parse(t, "open a quota=a max-scopes=2"))
	for _, id := range []string{"kept", "new"} {
		open.GetOpenSession().Stands = append(open.GetOpenSession().Stands, &logpb.Stand{Selector: &logpb.Selector{Id: id}, Declare: true})
	}
	s.Apply(open)
	wantState(s, "old", "undeclared")
	wantState(s, "kept", "led")
	wantState(s, "new", "led")

	s.Reg.Limit(core.MaxViewBytes, registry.Limits{Scopes: 2})
	s.OK("close 2", "declare kept permanent")
	wantState(s, "new", "undeclared")
	wantState(s, "kept", "vacant")
}

func TestSessionQuota(t *testing.T) {
	s := registrytest.NewScript(t, "open a quota=a max-sessions=2", "open a quota=a max-sessions=2")
	s.Refused("open a quota=a max-sessions=2", core.CodeLimit, "at most 2")
	s.OK("open a quota=a max-sessions=2 replaces=1", "open b quota=b max-sessions=2", "close 2", "open a quota=a max-sessions=2")
	s.Refused("open a quota=a max-sessions=2 replaces=1", core.CodeLimit, "at most 2") // session 1 has ended
	for range core.DefaultSessionsPerMember - 2 {
		s.OK("open a quota=a")
	}
	s.Refused("open a quota=a", core.CodeLimit, fmt.Sprint("at most ", core.DefaultSessionsPerMember))
}

func TestNodesHaveAReserveOfSessions(t *testing.T) {
	s := registrytest.NewScript(t)
	s.Reg.Limit(core.MaxViewBytes, registry.Limits{Sessions: apply.NodeSessionShare})
	for i := range apply.NodeSessionShare - 1 {
		s.OK(fmt.Sprintf("open m%d quota=m%[1]d", i))
	}
	s.Refused("open late quota=late", core.CodeLimit, "live sessions for members")
	s.OK("open node")
}

func TestScopeQuota(t *testing.T) {
	const quota = " quota=a max-scopes=3"
	s := registrytest.NewScript(t, "open a", "declare theirs", "declare s1 s2"+quota, "stand 1 scope=s3 declare=1"+quota)
	s.Reg = registrytest.RestoreCopy(t, s.Reg)
	s.Refused("declare s4"+quota, core.CodeLimit, "limits.scopesPerMember")
	s.Refused("stand 1 scope=s4 declare=1"+quota, core.CodeLimit, "limits.scopesPerMember")
	s.OK("stand 1 scope=theirs declare=1"+quota, "declare s1"+quota, "declare b1 quota=b max-scopes=3")
	s.OK("retire s1", "declare s4"+quota)
	s.OK("declare s2", "declare s5"+quota) // the administrator has taken s2 over
	s.Refused("declare s6"+quota, core.CodeLimit, "has declared 3 scopes")

	open := s.Command(coretest.Parse(t, "open a stands=custom"+quota))
	stand := open.GetOpenSession().Stands[0]
	stand.Selector.Id, stand.Declare = "s6", true
	if r := s.Apply(open); r.Field != "scopes" {
		t.Errorf("a new session declared a scope beyond the quota: %v", r)
	}
}

// Members that declare all they can leave room for each other, and together for administrators.
func TestScopeBytesLeaveRoom(t *testing.T) {
	var labels []string
	for i := range core.MaxLabels {
		labels = append(labels, fmt.Sprintf("l%d:%s", i, strings.Repeat("x", core.MaxLabelValue)))
	}
	s, batches := registrytest.NewScript(t), 0
	declare := func(quota string) *core.Result {
		batches++
		return s.Do("declare" + scopeNames(fmt.Sprint("s", batches, "/"), 100) + " labels=" + strings.Join(labels, ",") + quota)
	}
	for _, step := range []struct{ member, refusal string }{{"a", "scopesPerMember"}, {"b", "scopesPerMember"}, {"c", "scopesPerMember"}, {"d", "only administrators"}} {
		r := declare(" quota=" + step.member)
		if r.Code != "" && step.member != "d" {
			t.Fatalf("no room for %s: %v", step.member, r)
		}
		for r.Code == "" {
			r = declare(" quota=" + step.member)
		}
		if r.Field != "labels" || !strings.Contains(r.Message, step.refusal) {
			t.Fatalf("%s: %v", step.member, r)
		}
	}
	if r := declare(""); r.Code != "" {
		t.Errorf("no room for the administrator: %v", r)
	}
}

func TestBackOffsEndWithTheirSession(t *testing.T) {
	s := registrytest.NewScript(t, "declare s1 s2", "open a rests=s1,s2", "close 1")
	if s.Machine().BackOffs != 0 {
		t.Errorf("%d back-offs of an ended session still count", s.Machine().BackOffs)
	}
}

func TestABulkOfRequestsLeavesRoomForAnEviction(t *testing.T) {
	s := threeMembers(t)
	s.Machine().HandoverBytes = s.Machine().BulkHandoverBytes() // as during a very large drain
	s.Refused("transfer s reason=rebalance", core.CodeLimit, "")
	s.Refused("retire s", core.CodeLimit, "")
	s.OK("transfer s within=0s")
}

func TestAPendingHandoverCanBeTightenedWhenFull(t *testing.T) {
	s := threeMembers(t, "transfer s reason=rebalance")
	s.Machine().HandoverBytes = core.MaxAskBytes - 32 // above the share for bulk requests, with room for a deadline
	s.OK("transfer s reason=rebalance within=1s")
	s.Machine().HandoverBytes = core.MaxAskBytes
	s.Refused("transfer s to=c", core.CodeLimit, "")
}

func TestNodesHaveAReserveOfSessionBytes(t *testing.T) {
	s := registrytest.NewScript(t, "open a quota=a")
	s.Machine().SessionBytes = apply.MemberSessionBytes
	s.Refused("open b quota=b labels=k:v", core.CodeLimit, "all sessions")
	s.Refused("stand 1 kind=shard quota=a", core.CodeLimit, "all sessions")
	s.OK("open node labels=k:v")
}

// The back-offs of all sessions of a member count together, and leave room for other members.
func TestBackOffQuota(t *testing.T) {
	s := registrytest.NewScript(t, "declare s1 s2", "open a rests=s1")
	for i := range apply.MaxBackOffsPerMember - 2 {
		s.Machine().Sessions[1].BackOffs[fmt.Sprint("other/", i)] = s.Machine().Scopes["s1"]
	}
	s.OK("open a rests=s1,s2", "open b rests=s1,s2")
	if a, b := len(s.Machine().Sessions[2].BackOffs), len(s.Machine().Sessions[3].BackOffs); a != 1 || b != 2 {
		t.Errorf("a's second session has %d back-offs and b has %d, want 1 and 2", a, b)
	}
}

func TestPlacementsCannotGrowIntoTheAdministratorsReserve(t *testing.T) {
	s := registrytest.NewScript(t, "declare s quota=w")
	s.Machine().ScopeBytes += apply.MemberScopeBytes
	s.OK("declare s quota=w")
	s.Refused("declare s by=zone spread=1 quota=w", core.CodeLimit, "only administrators")
}

// Nodes may use more than the members' share of the session table. A member that restarts must still get its session.
func TestAFullSessionTableAdmitsASessionThatAddsNothing(t *testing.T) {
	s := registrytest.NewScript(t, "open a stands=custom quota=a")
	s.Machine().SessionBytes += apply.MemberSessionBytes
	s.Refused("open b stands=custom quota=b", core.CodeLimit, "all sessions")
	s.OK("open a stands=custom quota=a replaces=1")
}

// At the registry's limits commands are refused with CodeLimit, and accepted again once there is
// room.
func TestFullTablesRefuseByType(t *testing.T) {
	g := registry.New(0)
	id := 0
	do := func(line string) *core.Result {
		id++
		l := coretest.Parse(t, line)
		c := coretest.Commands[l.Verb](l)
		c.RequestId, c.Base = fmt.Sprint("r", id), registrytest.Machine(g).State.Revision
		return registrytest.ApplyCommand(t, g, c).Results[0]
	}
	limited := func(r *core.Result, field string) {
		t.Helper()
		if r.Code != string(core.CodeLimit) || r.Field != field {
			t.Errorf("want a limit of %q, got %v", field, r)
		}
	}
	do("bootstrap")
	for i := range core.MaxSessions {
		do(fmt.Sprint("open m", i))
	}
	limited(do("open one-more"), "sessions")
	if r := do("open m0 replaces=1"); r.Code != "" {
		t.Errorf("a session that replaces another was refused: %v", r)
	}
	for i := range core.MaxStands {
		do(fmt.Sprint("stand 2 scope=s", i))
	}
	limited(do("stand 2 scope=one-more"), "stands")
	if r := do("stand 2 scope=s0 priority=3"); r.Code != "" {
		t.Errorf("another priority for a selector was refused: %v", r)
	}
	for i := range core.MaxSessions {
		do(fmt.Sprint("cordon c", i))
	}
	limited(do("cordon one-more"), "cordoned")
	if r := do("cordon c0"); r.Code != "" {
		t.Errorf("a cordon that stands was refused: %v", r)
	}
	g = registry.New(0) // no sessions, since elections would only slow this down
	const each = 1000
	for i := range core.MaxScopes / each {
		line := "declare"
		for j := range each {
			line += fmt.Sprintf(" s/%d/%d", i, j)
		}
		if r := do(line); r.Code != "" {
			t.Fatal(r)
		}
	}
	limited(do("declare one-more"), "scopes")
	do("retire s/0/0")
	if r := do("declare one-more"); r.Code != "" {
		t.Errorf("a scope in a freed place was refused: %v", r)
	}
}

// The limits on the totals apply even if each session and request is within its own limit.
func TestWhatAllHoldTogetherIsBounded(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Declare("a", "b")
	open := func(labels map[string]string) *core.Result {
		return b.Do(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: "m", Weight: 1, TtlNs: int64(core.DefaultTTL), Labels: labels, Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "a"}}}}}})
	}
	one := open(nil)
	limited := func(what, field string, r *core.Result) {
		t.Helper()
		if r.Code != string(core.CodeLimit) || r.Field != field {
			t.Errorf("%s: want a limit of %q, got %v", what, field, r)
		}
	}
	had := b.Machine().SessionBytes
	b.Machine().SessionBytes = core.MaxSessionBytes - had // room for another one like it
	limited("labels", "stands", open(map[string]string{"k": "v"}))
	if r := open(nil); r.Code != "" {
		t.Error(r)
	}
	limited("a stand", "stands", b.Do(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: one.Session, Selector: &logpb.Selector{Id: "b"}}}}))
	b.Machine().HandoverBytes = core.MaxAskBytes
	limited("a transfer", "handOvers", b.Transfer(&logpb.Transfer{Scope: "a", Reason: core.AskTransfer}))
	limited("a retirement", "handOvers", b.Do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{"a"}}}}))
}
