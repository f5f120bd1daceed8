package registrytest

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
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
)

// Story runs a scenario test from core/registry/testdata against a registry.
type Story struct {
	later    time.Duration
	Reg      *registry.Registry
	Term     uint64
	requests int
	number   uint64 // of the latest keeper decision
}

// Machine returns the state machine behind Reg.
func (s *Story) Machine() *apply.Machine { return Machine(s.Reg) }

// Run executes one directive of a scenario test and returns its output.
func (s *Story) Run(t *testing.T, d *datadriven.TestData) string {
	switch d.Cmd {
	case "entry":
		if d.HasArg("term") {
			s.number = 0
			d.ScanArgs(t, "term", &s.Term)
		}
		return s.Entry(t, d.Input)
	case "later": // advances the wall clock
		later, err := time.ParseDuration(d.Input)
		if err != nil {
			t.Fatal(err)
		}
		s.later += later
		return ""
	case "state":
		return Describe(s.Reg)
	case "view":
		id, err := strconv.ParseUint(d.CmdArgs[0].Key, 10, 64)
		if err != nil {
			t.Fatal(err)
		}
		return storyView(s.Reg.View(core.SessionID(id), 0))
	case "moves":
		limit := 10
		d.MaybeScanArgs(t, "limit", &limit)
		moves, _ := s.Reg.PlanMoves(0)
		return storyMoves(moves[:min(len(moves), limit)])
	case "drains":
		moves, _ := s.Reg.PlanDrains(0)
		return storyMoves(moves)
	case "snapshot":
		s.Reg = RestoreCopy(t, s.Reg)
		return "the same hash"
	case "window":
		d.ScanArgs(t, "limit", &s.Machine().Replies.Limit)
		return "ok"
	case "understand":
		var version int
		d.ScanArgs(t, "version", &version)
		s.Machine().MaxVersion = uint32(version)
		return "ok"
	case "unknown":
		_, err := s.Reg.Apply(s.Reg.Revision()+1, s.Term, coretest.NewerPayload(t, d.CmdArgs[0].Key))
		return fmt.Sprintf("stops: %v", err)
	}
	t.Fatalf("unknown directive %q", d.Cmd)
	return ""
}

// Entry applies one entry and returns its replies and events.
func (s *Story) Entry(t *testing.T, input string) string {
	e := &logpb.Entry{Proposer: 1, WallNs: int64(s.Reg.Revision()+1)*1e9 + int64(s.later)}
	var verbs []string
	if input != "" {
		for _, text := range strings.Split(input, "\n") {
			line := coretest.Parse(t, text)
			c := s.Command(line)
			if err := CheckProposed(c); err != nil {
				return fmt.Sprintf("%s never reaches the log: %v", line.Verb, err)
			}
			e.Commands, verbs = append(e.Commands, c), append(verbs, line.Verb)
		}
	}
	out, err := s.Reg.Apply(s.Reg.Revision()+1, s.Term, coretest.MustMarshal(t, e))
	if err != nil {
		return fmt.Sprintf("stops: %v", err)
	}
	return s.formatOutcome(e, verbs, out)
}

// CommandFor parses a line and builds its command. It creates the registry if there is none yet.
func (s *Story) CommandFor(t *testing.T, line string) *logpb.Command {
	if s.Reg == nil {
		s.Reg = registry.New(0)
	}
	return s.Command(coretest.Parse(t, line))
}

func (s *Story) formatOutcome(e *logpb.Entry, verbs []string, out *registry.Outcome) string {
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

// Command builds the command of a parsed line, with defaults for its request id, base revision and keeper decision number.
func (s *Story) Command(l coretest.Line) *logpb.Command {
	build := coretest.Commands[l.Verb]
	if build == nil {
		l.T.Fatalf("no command is called %q", l.Verb)
	}
	c := build(l)
	s.requests++
	c.RequestId = l.Str("id", fmt.Sprintf("r%d", s.requests))
	c.Base = uint64(l.Num("base", int64(s.Reg.Revision())))
	c.CorrelationId, c.Actor, c.Why = "c-"+c.RequestId, l.Str("actor", ""), strings.ReplaceAll(l.Str("why", ""), "_", " ")
	if member := l.Str("quota", ""); member != "" {
		c.Quota = &logpb.Quota{MemberId: member, Sessions: uint32(l.Num("max-sessions", 0)), Scopes: uint32(l.Num("max-scopes", 0))}
	}
	if k := c.GetKeeper(); k != nil {
		c.RequestId = ""
		if k.Term == 0 {
			k.Term = s.Term
		}
		if k.Number == 0 {
			k.Number = s.number + 1
		}
		s.number = max(s.number, k.Number)
	}
	return c
}

// Describe formats the scopes and sessions of a registry, as the directive "state" prints them.
func Describe(g *registry.Registry) string {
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
