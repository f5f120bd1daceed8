package registry

import (
	"slices"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// sinceProtocol10 applies a command as a node proposes it, and checks that only protocol 10 gets it unchanged.
func (s *script) sinceProtocol10(t *testing.T, text string) {
	t.Helper()
	line := coretest.Parse(t, text)
	c := coretest.Commands[line.Verb](line)
	c.RequestId = line.Verb
	form := s.g.Compatible(c)
	if refused := s.g.Gate(c) != nil; refused != (s.g.RulesVersion() < 10) || s.g.Gate(form) != nil {
		t.Errorf("%s in protocol %d: the gate says %v, and %v for {%v}", text, s.g.RulesVersion(), s.g.Gate(c), s.g.Gate(form), form)
	}
	s.apply(form)
}

func TestOnlyAFailedServiceIsAbandonedFromProtocol10On(t *testing.T) {
	for _, release := range []string{"resign 1 x 1 y 2", "close 1"} {
		for _, version := range []int{9, 10} {
			s := scriptAt(t, version, "open a", "stand 1 scope=x declare=1", "stand 1 scope=y declare=1", "withdraw 1 scope=x", "withdraw 1 scope=y")
			if s.sinceProtocol10(t, release+" failed=1"); s.g.Idle("x") != (version == 9) || !s.g.Idle("y") {
				t.Errorf("%s in protocol %d leaves %v", release, version, s.g.state.Scopes)
			}
			if got := s.g.FailedAmong([]*logpb.Leadership{{Fence: 1}, {Fence: 2}}); slices.Equal(got, []uint64{1}) != (version == 10) {
				t.Errorf("%s in protocol %d records failures under %v", release, version, got)
			}
		}
	}
}

func TestFailedLocksAndJobsAndRecoveredServicesAreIdle(t *testing.T) {
	for _, lines := range [][]string{
		{"open a", "stand 1 scope=x declare=1 lock=1", "close 1 failed=1"},
		{"open a", "stand 1 scope=x declare=1", "begin 1 x 1 k", "close 1 failed=1"},
		{"open a", "stand 1 scope=x declare=1", "resign 1 x 1 failed=1", "close 1 failed=1"},
	} {
		if s := scriptAt(t, 10, lines...); !s.g.Idle("x") {
			t.Errorf("%q leaves %v", lines, s.g.state.Scopes)
		}
	}
}

func TestADeadLockIsMarkedUntilItIsDeclaredOrAServiceWinsIt(t *testing.T) {
	for _, then := range []string{"declare x", "stand 2 scope=x declare=1", "stand 2 kind=custom"} {
		for _, version := range []int{9, 10} {
			s := scriptAt(t, version, "open a", "open b")
			s.sinceProtocol10(t, "stand 1 scope=x declare=1 lock=1")
			if s.ok("close 1 lapsed=1"); s.g.scopes["x"].Lock != (version == 10) || s.g.Idle("x") {
				t.Errorf("a dead lock in protocol %d leaves %v", version, s.g.state.Scopes)
			}
			if s.ok(then); s.g.scopes["x"].Lock {
				t.Errorf("%s keeps the mark", then)
			}
		}
	}
}

func TestInvalidFailuresAndLocksAreRefused(t *testing.T) {
	for _, c := range []*logpb.Command{
		{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: &logpb.Selector{Kind: "shard"}, Lock: true}}},
		{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: 1, Ready: []string{"x"}, Failed: []uint64{0}}}},
		{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 1, Failed: slices.Repeat([]uint64{1}, core.MaxResigns+1)}}},
	} {
		c.RequestId = "r"
		if with, without := ValidateCommand(c), ValidateCommand(New(9).Compatible(c)); with == nil || without != nil {
			t.Errorf("{%v}: got %v, and %v without its new fields", c, with, without)
		}
	}
}
