package registry

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// The stories in testdata/registry. To regenerate their output, run
//
//	go test ./core/registry -run Stories -rewrite
//
// and review the difference: it shows what changes for users.
//
//	entry [term=N]        apply one log entry; each line is a command (see coretest.Commands)
//	state                 scopes and sessions
//	view N                the full view of session N
//	drains                the moves that drains need now
//	moves [limit=N]       the moves of a rebalance
//	snapshot              continue with a registry restored from its encoded snapshot
//	window limit=N        keep only N replies
//	understand version=N  continue with a build that understands version N; see nextVersion
//	unknown WHAT          apply an entry with a newer schema
func TestRegistryStories(t *testing.T) {
	datadriven.Walk(t, "testdata/registry", func(t *testing.T, path string) {
		s := &registryStory{g: New(0), term: 1}
		datadriven.RunTest(t, path, s.run)
	})
}

type registryStory struct {
	later    time.Duration
	g        *Registry
	term     uint64
	requests int
	number   uint64 // of the latest keeper decision
}

func (s *registryStory) run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "entry":
		if d.HasArg("term") {
			s.number = 0
			d.ScanArgs(t, "term", &s.term)
		}
		return s.entry(t, d.Input)
	case "later": // the wall clock goes on
		later, err := time.ParseDuration(d.Input)
		if err != nil {
			t.Fatal(err)
		}
		s.later += later
		return ""
	case "state":
		return storyState(s.g)
	case "view":
		id, err := strconv.ParseUint(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return storyView(s.g.View(core.SessionID(id), 0))
	case "moves":
		limit := 10
		d.MaybeScanArgs(t, "limit", &limit)
		moves, _ := s.g.PlanMoves(0)
		return storyMoves(moves[:min(len(moves), limit)])
	case "drains":
		moves, _ := s.g.PlanDrains(0)
		return storyMoves(moves)
	case "snapshot":
		s.g = restoreCopy(t, s.g)
		return "the same hash"
	case "window":
		d.ScanArgs(t, "limit", &s.g.replies.limit)
		return "ok"
	case "understand":
		var version int
		d.ScanArgs(t, "version", &version)
		nextVersion(t)
		s.g.maxVersion = uint32(version)
		return "ok"
	case "unknown":
		_, err := s.g.Apply(s.g.state.Revision+1, s.term, coretest.NewerPayload(t, d.CmdArgs[0].Key))
		return fmt.Sprintf("stops: %v", err)
	}
	t.Fatalf("unknown directive %q", d.Cmd)
	return ""
}

// entry applies one entry and returns its replies and events.
func (s *registryStory) entry(t *testing.T, input string) string {
	e := &logpb.Entry{Proposer: 1, WallNs: int64(s.g.state.Revision+1)*1e9 + int64(s.later)}
	var verbs []string
	if input != "" {
		for _, text := range strings.Split(input, "\n") {
			line := coretest.Parse(t, text)
			c := s.command(line)
			if err := checkProposed(c); err != nil {
				return fmt.Sprintf("%s never reaches the log: %v", line.Verb, err)
			}
			e.Commands, verbs = append(e.Commands, c), append(verbs, line.Verb)
		}
	}
	out, err := s.g.Apply(s.g.state.Revision+1, s.term, coretest.MustMarshal(t, e))
	if err != nil {
		return fmt.Sprintf("stops: %v", err)
	}
	return s.told(e, verbs, out)
}

func (s *registryStory) told(e *logpb.Entry, verbs []string, out *Outcome) string {
	var b strings.Builder
	decisions := out.Keeper
	for i, r := range out.Results {
		fmt.Fprintf(&b, "%s: %s", verbs[i], coretest.Result(r))
		if e.Commands[i].GetKeeper() != nil {
			if decisions[0].Void {
				b.WriteString(", void")
			}
			decisions = decisions[1:]
		}
		b.WriteString("\n")
	}
	for _, r := range out.Records {
		b.WriteString("  " + coretest.Record(r) + "\n")
	}
	if b.Len() == 0 {
		return fmt.Sprintf("nothing at %d", out.Revision)
	}
	return b.String()
}

func (s *registryStory) command(l coretest.Line) *logpb.Command {
	build := coretest.Commands[l.Verb]
	if build == nil {
		l.T.Fatalf("no command is called %q", l.Verb)
	}
	c := build(l)
	s.requests++
	c.RequestId = l.Str("id", fmt.Sprintf("r%d", s.requests))
	c.Base = uint64(l.Num("base", int64(s.g.state.Revision)))
	c.CorrelationId, c.Actor, c.Why = "c-"+c.RequestId, l.Str("actor", ""), strings.ReplaceAll(l.Str("why", ""), "_", " ")
	if member := l.Str("quota", ""); member != "" {
		c.Quota = &logpb.Quota{MemberId: member, Sessions: uint32(l.Num("max-sessions", 0)), Scopes: uint32(l.Num("max-scopes", 0))}
	}
	if k := c.GetKeeper(); k != nil {
		c.RequestId = ""
		if k.Term == 0 {
			k.Term = s.term
		}
		if k.Number == 0 {
			k.Number = s.number + 1
		}
		s.number = max(s.number, k.Number)
	}
	return c
}

// checkProposed checks a command as a replica does before it proposes it. Commands that replicas
// create themselves are not checked.
func checkProposed(c *logpb.Command) error {
	switch c.Kind.(type) {
	case *logpb.Command_Bootstrap, *logpb.Command_AnnounceVersion, *logpb.Command_Keeper, *logpb.Command_EndFormation,
		*logpb.Command_ObserveMembers, *logpb.Command_ReportSplitBrain, *logpb.Command_Elect, *logpb.Command_Insist, *logpb.Command_ActivateVersion,
		*logpb.Command_FollowAssignments:
		return nil
	}
	if err := CompleteCommand(c); err != nil {
		return err
	}
	return ValidateCommand(c)
}

// nextVersion simulates protocol version 2, which adds the command Read, until the test ends.
func nextVersion(t testing.TB) {
	was := CommandVersion
	t.Cleanup(func() { CommandVersion = was })
	CommandVersion = func(c *logpb.Command) uint32 {
		if c.GetRead() != nil {
			return 2
		}
		return was(c)
	}
}

// restoreCopy restores g from its encoded snapshot.
func restoreCopy(t testing.TB, g *Registry) *Registry {
	t.Helper()
	data, err := EncodeSnapshot(g.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	restored, err := ReadSnapshot(data, g.maxVersion)
	if err != nil {
		t.Fatal(err)
	}
	if restored.Hash() != g.Hash() {
		t.Fatal("the restored registry has another hash")
	}
	restored.replies.limit, restored.history.limit = g.replies.limit, g.history.limit
	return restored
}

// apply applies an entry with one command. It fails if the entry is rejected, not if the command
// is.
func apply(t testing.TB, g *Registry, c *logpb.Command) *Outcome {
	t.Helper()
	if err := CompleteCommand(c); err != nil {
		t.Fatal(err)
	}
	out, err := g.Apply(g.state.Revision+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{c}}))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func storyState(g *Registry) string {
	var b strings.Builder
	if forming, n := g.Forming(); forming {
		fmt.Fprintf(&b, "forming, formation %d\n", n)
	}
	for _, sc := range g.Scopes() {
		fmt.Fprintf(&b, "%s (%s): ", sc.Spec.Id, sc.Spec.Kind)
		if sc.Led {
			fmt.Fprintf(&b, "%s#%d term %d fence %d", sc.Leader.LeaderID, sc.Leader.Session, sc.Leader.Term, sc.Leader.Fence)
		} else {
			b.WriteString("vacant")
		}
		b.WriteString(coretest.Ask(sc.Ask) + "\n")
	}
	for _, s := range g.Sessions() {
		fmt.Fprintf(&b, "%s#%d weight %d stands %d leads %d", s.MemberID, s.ID, s.Weight, len(s.Stands), s.Led)
		if s.Noted {
			fmt.Fprintf(&b, " noted silent for %v", s.NotedAge)
		}
		if s.Cordoned {
			b.WriteString(" cordoned")
		}
		if s.Draining {
			fmt.Fprintf(&b, " draining, %d stuck", g.Member(s.MemberID).Stuck)
		}
		if s.Ineligible != "" {
			b.WriteString(" " + s.Ineligible)
		}
		b.WriteString("\n")
	}
	return b.String()
}

func storyView(v *core.View, known bool) string {
	if !known {
		return "not known here"
	}
	var b strings.Builder
	fmt.Fprintf(&b, "session %d at revision %d live=%v\n", v.Session, v.Revision, v.Live)
	for _, g := range v.Grants {
		if g.Prepare {
			fmt.Fprintf(&b, "to prepare for %s, which %s leads\n", g.Scope, g.LeaderID)
			continue
		}
		fmt.Fprintf(&b, "%s term %d fence %d%s\n", g.Scope, g.Term, g.Fence, coretest.Ask(g.Ask))
	}
	return b.String()
}

func storyMoves(moves []*logpb.Transfer) string {
	var b strings.Builder
	for _, m := range moves {
		fmt.Fprintf(&b, "%s under fence %d to %s\n", m.Scope, m.Fence, m.ToMember)
	}
	if len(moves) == 0 {
		return "none"
	}
	return b.String()
}
