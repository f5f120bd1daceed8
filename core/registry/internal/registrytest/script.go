package registrytest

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
	"github.com/omnirelay/leadership/core/registry/internal/rule"
)

// Script applies commands in the language of the stories to a registry with the newest rules.
type Script struct {
	T *testing.T
	Story
	Wall      time.Duration
	MaxShards *uint32 // of each entry
}

// NewScript bootstraps a registry, activates the newest protocol and applies lines, which must succeed.
func NewScript(t *testing.T, lines ...string) *Script {
	s := &Script{T: t, Story: Story{Reg: registry.New(0), Term: 1}, Wall: 1000 * time.Hour}
	s.OK("bootstrap", fmt.Sprint("activate version=", registry.ProtocolVersion))
	s.OK(lines...)
	return s
}

// ScriptAt is like [NewScript] under the rules of a protocol version.
func ScriptAt(t *testing.T, version int, lines ...string) *Script {
	s := &Script{T: t, Story: Story{Reg: registry.New(0), Term: 1}, Wall: 1000 * time.Hour}
	s.OK("bootstrap", fmt.Sprint("activate version=", version))
	s.OK(lines...)
	return s
}

// AtProtocol5 returns a script whose registry still follows the rules of release 0.4.
func AtProtocol5(t *testing.T) *Script {
	s := NewScript(t)
	s.Machine().State.RulesVersion = rule.Protocol5
	return s
}

// Apply validates a command and applies it in its own entry.
func (s *Script) Apply(c *logpb.Command) *core.Result {
	s.T.Helper()
	if err := CheckProposed(c); err != nil {
		s.T.Fatal(err)
	}
	return s.ApplyUnchecked(c)
}

// ApplyUnchecked applies a command that only replicas may propose.
func (s *Script) ApplyUnchecked(c *logpb.Command) *core.Result {
	s.T.Helper()
	out, err := s.Reg.Apply(s.Reg.Revision()+1, 1, coretest.MustMarshal(s.T, &logpb.Entry{WallNs: int64(s.Wall), Commands: []*logpb.Command{c}, MaxShards: s.MaxShards}))
	if err != nil {
		s.T.Fatal(err)
	}
	return out.Results[0]
}

// Do parses and applies one command, which the registry may refuse.
func (s *Script) Do(line string) *core.Result {
	s.T.Helper()
	return s.Apply(s.Command(coretest.Parse(s.T, line)))
}

// OK applies commands that must succeed.
func (s *Script) OK(lines ...string) {
	s.T.Helper()
	for _, line := range lines {
		if r := s.Do(line); r.Code != "" {
			s.T.Fatalf("%.80s: %v", line, r)
		}
	}
}

// Refused applies a command that must be refused with code, and with a message that contains text.
func (s *Script) Refused(line string, code core.Code, text string) {
	s.T.Helper()
	if r := s.Do(line); r.Code != string(code) || !strings.Contains(r.Message, text) {
		s.T.Fatalf("%.80s: got %v, want %s with %q", line, r, code, text)
	}
}

// Resign makes the leader of a scope resign it, after a restart from a snapshot.
func (s *Script) Resign(scope string) {
	s.T.Helper()
	s.Reg = RestoreCopy(s.T, s.Reg)
	token, _ := s.Reg.Token(scope)
	c := s.Command(coretest.Parse(s.T, "resign 1"))
	c.GetResign().Session, c.GetResign().GivenUp = uint64(token.Session), []*logpb.Leadership{{Scope: scope, Fence: token.Fence}}
	if r := s.Apply(c); r.Code != "" {
		s.T.Fatal(r)
	}
}

func (s *Script) WantLeader(scope, member string) {
	s.T.Helper()
	if token, _ := s.Reg.Token(scope); token.LeaderID != member {
		s.T.Fatalf("%q leads %s, want %q", token.LeaderID, scope, member)
	}
}

// WantMoves checks how many moves automatic rebalancing plans now.
func (s *Script) WantMoves(n int) {
	s.T.Helper()
	if moves, _ := s.Reg.PlanMovesAt(0, int64(s.Wall)); len(moves) != n {
		s.T.Fatalf("planned %v, want %d moves", moves, n)
	}
}

// WantDue checks that n handover deadlines pass exactly d from now.
func (s *Script) WantDue(d time.Duration, n int) {
	s.T.Helper()
	at := int64(s.Wall + d)
	if early, due := s.Reg.Overdue(at-1, core.MaxScopes), s.Reg.Overdue(at, core.MaxScopes); len(early) > 0 || len(due) != n {
		s.T.Fatalf("%d leaders are overdue before %v and %d at that time, want 0 and %d", len(early), d, len(due), n)
	}
}

// WantHandover checks the reason of a scope's handover request. An empty reason means that there is no request.
func (s *Script) WantHandover(scope, reason string) {
	s.T.Helper()
	if got := s.Machine().Scopes[scope].Ask.GetReason(); got != reason {
		s.T.Fatalf("the leader of %s is asked for %q, want %q", scope, got, reason)
	}
}

// WantProcess checks which process leads a scope. process has the form of [core.ProcessID].
func (s *Script) WantProcess(scope, process string) {
	s.T.Helper()
	if token, _ := s.Reg.Token(scope); core.ProcessID(token.LeaderID, token.Process) != process {
		s.T.Fatalf("%s/%s leads %s, want %s", token.LeaderID, token.Process, scope, process)
	}
}

func (s *Script) LastRecord(kind core.EventKind) *core.Record {
	s.T.Helper()
	for _, r := range slices.Backward(s.Reg.History().Records()) {
		if core.EventKind(r.Kind) == kind {
			return r
		}
	}
	s.T.Fatalf("there is no record of kind %v", kind)
	return nil
}

// Rebalance carries out automatic rebalancing until it is idle, and returns the number of moves.
func (s *Script) Rebalance() (moved int) {
	s.T.Helper()
	for {
		moves, _ := s.Reg.PlanMovesAt(0, int64(s.Wall))
		if len(moves) == 0 {
			return moved
		}
		if moved > 10*len(s.Machine().Scopes) {
			s.T.Fatalf("rebalancing does not end: %v", moves)
		}
		for _, m := range moves {
			c := s.CommandFor(s.T, "read")
			c.Kind = &logpb.Command_Transfer{Transfer: m}
			s.Apply(c)
			s.Resign(m.Scope)
			moved++
		}
	}
}

// AsCoordinator holds the options that send a command as the coordinator ctl, which leads global-control under fence 1.
const AsCoordinator = " leading=global-control fence=1 as=ctl"
