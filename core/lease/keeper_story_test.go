package lease

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// The stories in testdata/keeper are timelines of one registrar. Each line of a "run" is a time on
// its clock and an event:
//
//	TIME registry COMMAND...      apply an entry of this term (see coretest.Commands)
//	TIME lead TERM                this replica becomes registrar
//	TIME first-entry heard=TIME   apply the term's first entry; the previous term was last heard of at heard,
//	                              by default now
//	TIME noted SESSION            this replica applies the session's note
//	TIME take                     apply the write that takes a Kubernetes Lease for 2 s; renew: one that renews it
//	TIME receive SESSION NUMBER   a keepalive arrives
//	TIME suspect SESSION grace=D  somebody reports that the member is gone
//	TIME insist SESSION           the member has to let go of a scope at once; answered SESSION: it did
//	TIME check beat=D             begin a check if the keeper wants one; the next heartbeat leaves after D, by default at once
//	TIME confirm CHECK            a quorum confirms the check
//	TIME tick                     call Tick and propose its decisions
//	TIME apply                    apply the proposed decisions in order
//	TIME drop                     the log refuses the proposed decisions
//	TIME until TIME               tick at every deadline up to a time, and apply what is proposed
//	TIME end                      the term ends
func TestKeeperStories(t *testing.T) {
	datadriven.Walk(t, "testdata/keeper", func(t *testing.T, path string) {
		s := &keeperStory{k: NewKeeper(core.DefaultEpsilon), g: registry.New(0), notedAt: map[core.SessionID]core.Time{}}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			if d.Cmd != "run" {
				t.Fatalf("unknown directive %q", d.Cmd)
			}
			s.t = t
			s.output.Reset()
			for _, line := range strings.Split(d.Input, "\n") {
				s.moment(line)
			}
			return s.output.String()
		})
	})
}

type keeperStory struct {
	t        *testing.T
	k        *Keeper
	g        *registry.Registry
	now      core.Time
	notedAt  map[core.SessionID]core.Time
	former   core.Time
	requests int
	proposed []*logpb.KeeperDecision
	output   strings.Builder
}

func (s *keeperStory) moment(line string) {
	at, rest, _ := strings.Cut(line, " ")
	s.now = coretest.StoryTime(s.t, at)
	l := coretest.Parse(s.t, strings.TrimSpace(rest))
	switch l.Verb {
	case "registry":
		_, command, _ := strings.Cut(rest, "registry ")
		s.apply(s.command(coretest.Parse(s.t, command)))
	case "lead":
		s.former = core.Time(l.Dur("former", time.Duration(s.now)))
		s.k.Begin(l.NumAt(0), s.former)
	case "first-entry":
		s.k.Open(s.now, s.g, s.notedAt, core.Time(l.Dur("heard", time.Duration(s.former))))
	case "noted":
		s.notedAt[core.SessionID(l.NumAt(0))] = s.now
	case "take":
		s.apply(&logpb.Command{RequestId: "activate", Kind: &logpb.Command_ActivateVersion{
			ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}}})
		s.writeLease(logpb.WriteLease_ACTION_TAKE)
	case "renew":
		s.writeLease(logpb.WriteLease_ACTION_RENEW)
	case "receive":
		s.k.Receive(s.now, 2, 7, &core.Keepalive{Session: core.SessionID(l.NumAt(0)), Number: l.NumAt(1)})
	case "suspect":
		s.k.Suspect(s.now, core.SessionID(l.NumAt(0)), l.Dur("grace", 0))
	case "insist":
		s.k.Insist(s.now, core.SessionID(l.NumAt(0)), true)
	case "answered":
		s.k.Insist(s.now, core.SessionID(l.NumAt(0)), false)
	case "check":
		s.check(s.now.Add(l.Dur("beat", 0)))
	case "confirm":
		s.k.Confirmed(l.NumAt(0))
	case "tick":
		s.tick()
	case "apply":
		s.applyProposed()
	case "drop":
		for _, d := range s.take() {
			s.k.Dropped(s.now, d)
		}
	case "until":
		s.until(coretest.StoryTime(s.t, l.At(0)))
	case "end":
		s.k.End()
	default:
		s.t.Fatalf("unknown verb in %q", line)
	}
	s.showAcks()
}

func (s *keeperStory) writeLease(action logpb.WriteLease_Action) {
	const scope = "lease/apps/job"
	s.requests++
	s.apply(&logpb.Command{RequestId: fmt.Sprint("r", s.requests), Kind: &logpb.Command_WriteLease{WriteLease: &logpb.WriteLease{
		Action: action, Scope: scope, Version: s.g.Lease(scope).GetVersion(), MemberId: "m", Identity: "a", TtlNs: int64(2 * time.Second)}}})
}

func (s *keeperStory) say(format string, args ...any) {
	fmt.Fprintf(&s.output, "%v "+format+"\n", append([]any{time.Duration(s.now)}, args...)...)
}

func (s *keeperStory) check(beat core.Time) {
	if s.k.WantsCheck(s.now, beat) {
		s.say("check %d begins", s.k.BeginCheck())
	} else {
		s.say("no check is wanted")
	}
}

func (s *keeperStory) tick() {
	for _, d := range s.k.Tick(s.now) {
		s.proposed = append(s.proposed, d)
		s.say("proposes %s", storyKeeperDecision(d))
	}
}

func storyKeeperDecision(d *logpb.KeeperDecision) string {
	kind := strings.ToLower(strings.TrimPrefix(d.Kind.String(), "KIND_"))
	s := fmt.Sprintf("%s of session %d, number %d of term %d", kind, d.Session, d.Number, d.Term)
	if d.Kind == logpb.KeeperDecision_KIND_NOTE {
		s += fmt.Sprintf(", silent for %v", time.Duration(d.AgeNs))
	}
	if d.SilentNs != d.AgeNs {
		s += fmt.Sprintf(", last known to live %v ago", time.Duration(d.SilentNs))
	}
	return s
}

func (s *keeperStory) take() []*logpb.KeeperDecision {
	taken := s.proposed
	s.proposed = nil
	return taken
}

func (s *keeperStory) applyProposed() {
	for _, d := range s.take() {
		s.apply(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: d}})
	}
}

// until ticks at every deadline up to end.
func (s *keeperStory) until(end core.Time) {
	for range 1000 {
		if at := max(s.k.Deadline(s.now), s.now); at > end {
			s.now = end
			return
		} else {
			s.now = at
		}
		s.tick()
		s.applyProposed()
		s.showAcks()
	}
	s.t.Fatalf("the keeper spins at %v", time.Duration(s.now))
}

func (s *keeperStory) command(l coretest.Line) *logpb.Command {
	c := coretest.Commands[l.Verb](l)
	s.requests++
	if c.GetKeeper() == nil {
		c.RequestId, c.Base = fmt.Sprintf("r%d", s.requests), s.g.Revision()
	}
	return c
}

// apply applies an entry and informs the keeper, as a replica does.
func (s *keeperStory) apply(c *logpb.Command) {
	term := s.k.term
	if k := c.GetKeeper(); k != nil && term == 0 {
		term = k.Term
	}
	out, err := s.g.Apply(s.g.Revision()+1, term, coretest.MustMarshal(s.t, &logpb.Entry{Commands: []*logpb.Command{c}}))
	if err != nil {
		s.t.Fatal(err)
	}
	for _, id := range out.Notes {
		s.notedAt[id] = s.now
	}
	for _, id := range out.Sessions {
		if st, live := s.g.Session(id); live {
			s.k.Opened(s.now, id, st.TTL)
			s.k.Renewed(s.now, id, st.Renewals)
		} else {
			s.k.Ended(id)
			s.say("session %d ended", id)
		}
	}
	for _, a := range out.Keeper {
		s.k.Applied(a)
	}
}

func (s *keeperStory) showAcks() {
	acks := s.k.TakeAcks()
	slices.SortFunc(acks, func(a, b KeeperAck) int { return int(a.Session) - int(b.Session) })
	for _, a := range acks {
		s.say("acknowledges keepalive %d of session %d", a.Number, a.Session)
	}
}
