package lease

import (
	"fmt"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
)

// The stories in testdata/member are timelines of one member's process. "member" creates it (ttl=,
// manual=1, lead=, backoff=, epsilon=). Each line of a "run" is a time on its clock and an event:
//
//	TIME tick                    call Tick
//	TIME until TIME              tick at every deadline up to a time
//	TIME stand|withdraw kind= namespace= scope= labels= priority=
//	TIME reply WHAT [SESSION] [code=C] [revision=N]   the answer to open, close, stand-1 ...
//	TIME ack SESSION NUMBER      the registrar acknowledges a keepalive
//	TIME view SESSION REVISION [SCOPE:FENCE | SCOPE:FENCE:ASK]... [ended=1] [after=N] [position=N] [more=1]
//	TIME give-up SCOPE FENCE     the application has stopped acting
//	TIME attach                  a connection was made
//	TIME close                   close the session
//	TIME held                    show the valid grants
func TestMemberStories(t *testing.T) {
	datadriven.Walk(t, "testdata/member", func(t *testing.T, path string) {
		s := &memberStory{}
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) string {
			s.t = t
			s.output.Reset()
			switch d.Cmd {
			case "member":
				return s.create(coretest.Parse(t, d.Cmd+" "+argsOf(d)))
			case "run":
				for _, line := range strings.Split(d.Input, "\n") {
					s.moment(line)
				}
				return s.output.String()
			}
			t.Fatalf("unknown directive %q", d.Cmd)
			return ""
		})
	})
}

func argsOf(d *datadriven.TestData) string {
	var words []string
	for _, a := range d.CmdArgs {
		words = append(words, a.String())
	}
	return strings.Join(words, " ")
}

type memberStory struct {
	t      *testing.T
	m      *Member
	now    core.Time
	output strings.Builder
}

func (s *memberStory) create(l coretest.Line) string {
	m, err := NewMember(MemberConfig{
		MemberID: "alice", TTL: l.Dur("ttl", time.Second), Instance: "life", Manual: l.Num("manual", 0) == 1,
		RenewalLead: l.Dur("lead", 0), Backoff: l.Dur("backoff", 0), Epsilon: core.Epsilon(l.Num("epsilon", 0)),
	}, 0)
	if err != nil {
		return err.Error()
	}
	s.m = m
	return "ok"
}

func (s *memberStory) moment(line string) {
	at, rest, _ := strings.Cut(line, " ")
	s.now = coretest.StoryTime(s.t, at)
	l := coretest.Parse(s.t, rest)
	switch l.Verb {
	case "tick":
		s.m.Tick(s.now)
	case "until":
		s.until(coretest.StoryTime(s.t, l.At(0)))
	case "stand":
		if err := s.m.Stand(l.Selector(), int32(l.Num("priority", 0))); err != nil {
			s.say("%v", err)
		}
	case "withdraw":
		s.m.Withdraw(l.Selector())
	case "reply":
		s.reply(l)
	case "ack":
		s.m.Step(s.now, core.ReplicaMessage{Ack: &core.Ack{Session: core.SessionID(l.NumAt(0)), Number: l.NumAt(1)}})
	case "view":
		s.m.Step(s.now, core.ReplicaMessage{View: s.view(l)})
	case "give-up":
		s.m.GiveUp(l.At(0), l.NumAt(1))
	case "rest":
		s.m.Rest(l.At(0))
	case "ready":
		s.m.Ready(l.At(0))
	case "attach":
		s.m.Attached(s.now)
	case "close":
		s.m.Close()
	case "held":
		s.held()
	default:
		s.t.Fatalf("unknown verb in %q", line)
	}
	s.show()
}

func (s *memberStory) say(format string, args ...any) {
	fmt.Fprintf(&s.output, "%v "+format+"\n", append([]any{time.Duration(s.now)}, args...)...)
}

func (s *memberStory) until(end core.Time) {
	for range 1000 {
		at := max(s.m.Deadline(), s.now)
		if at > end {
			s.now = end
			return
		}
		s.now = at
		s.m.Tick(s.now)
		s.show()
	}
	s.t.Fatalf("the member spins at %v", time.Duration(s.now))
}

func (s *memberStory) reply(l coretest.Line) {
	result := &core.Result{Code: l.Str("code", ""), Revision: uint64(l.Num("revision", 0))}
	if len(l.Pos) > 1 {
		result.Session = l.NumAt(1)
	}
	s.m.Step(s.now, core.ReplicaMessage{Reply: &core.Reply{RequestID: s.m.requestID(l.At(0)), Result: result}})
}

func (s *memberStory) view(l coretest.Line) *core.View {
	v := &core.View{Session: core.SessionID(l.NumAt(0)), Revision: l.NumAt(1), Live: l.Num("ended", 0) == 0, After: uint64(l.Num("after", 0)),
		Position: uint64(l.Num("position", int64(l.NumAt(1)))), More: l.Num("more", 0) == 1}
	for _, word := range l.Pos[2:] {
		part := strings.Split(word, ":")
		fence, err := strconv.ParseUint(part[1], 10, 64)
		if err != nil {
			s.t.Fatal(err)
		}
		g := core.Grant{Token: core.Token{Scope: part[0], Session: v.Session, Term: 1, Fence: fence}}
		if g.Prepare = len(part) == 3 && part[2] == "prepare"; !g.Prepare && len(part) > 2 {
			g.Ask = &core.Ask{Reason: part[2], Final: len(part) > 3}
		}
		v.Grants = append(v.Grants, g)
	}
	return v
}

func (s *memberStory) held() {
	held := s.m.Held(s.now)
	for _, h := range held {
		s.say("holds %s under fence %d until %v", h.Scope, h.Fence, time.Duration(h.Until))
	}
	if len(held) == 0 {
		s.say("holds nothing")
	}
}

var changeNames = map[ChangeKind]string{
	ChangeSessionOpened: "session opened", ChangeSessionLost: "session lost", ChangeGained: "gained", ChangeLost: "lost",
	ChangeAsked: "asked for", ChangePrepare: "to prepare for", ChangeRefused: "refused",
}

func (s *memberStory) show() {
	out := s.m.TakeOutput()
	for _, c := range out.Changes {
		text := changeNames[c.Kind]
		if c.Token.Scope != "" {
			text += fmt.Sprintf(" %s under fence %d", c.Token.Scope, c.Token.Fence)
		}
		if c.Ask != nil {
			text += coretest.Ask(c.Ask)
		}
		if c.Reason != "" {
			text += " (" + c.Reason + ")"
		}
		s.say("* %s", text)
	}
	for _, m := range out.Messages {
		s.say("-> %s", storyMemberMessage(m))
	}
}

func storyMemberMessage(m core.MemberMessage) string {
	if k := m.Keepalive; k != nil {
		return fmt.Sprintf("keepalive %d of session %d, cursor %d, view %d", k.Number, k.Session, k.Cursor, k.ViewPosition)
	}
	c := m.Command
	what := "?"
	switch {
	case c.GetOpenSession() != nil:
		what = fmt.Sprintf("open standing %d times, base %d", len(c.GetOpenSession().Stands), c.Base)
		if rests := c.GetOpenSession().Rests; len(rests) > 0 {
			what += fmt.Sprintf(" rests %v", rests)
		}
	case c.GetCloseSession() != nil:
		what = fmt.Sprintf("close %d", c.GetCloseSession().Session)
	case c.GetStand() != nil:
		what = fmt.Sprintf("stand %d priority %d", c.GetStand().Session, c.GetStand().Priority)
	case c.GetWithdraw() != nil:
		what = fmt.Sprintf("withdraw %d", c.GetWithdraw().Session)
	case c.GetResign() != nil:
		what = fmt.Sprintf("resign %d", c.GetResign().Session)
		for _, l := range c.GetResign().GivenUp {
			what += fmt.Sprintf(" %s fence %d", l.Scope, l.Fence)
		}
		if rests, ready := c.GetResign().Rests, c.GetResign().Ready; len(rests)+len(ready) > 0 {
			what += fmt.Sprintf(" rests %v ready %v", rests, ready)
		}
	}
	return fmt.Sprintf("%s, request %s", what, c.RequestId)
}
