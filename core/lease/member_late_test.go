package lease

import (
	"cmp"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// lateWorld connects a member to a registry that has the real limits, and keeps a copy of each request.
type lateWorld struct {
	t      *testing.T
	g      *registry.Registry
	m      *Member
	copies []*logpb.Command
}

func newLateWorld(t *testing.T) *lateWorld {
	m, err := NewMember(MemberConfig{MemberID: "m", Instance: "i", TTL: time.Minute}, 0)
	if err != nil {
		t.Fatal(err)
	}
	w := &lateWorld{t: t, g: registry.New(0), m: m}
	w.apply(
		&logpb.Command{RequestId: "bootstrap", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "test", Voters: []uint64{1}}}},
		&logpb.Command{RequestId: "declare", Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{
			Scopes: []*logpb.ScopeSpec{{Id: "s", Kind: core.KindCustom}},
		}}},
	)
	w.settle()
	w.copies = nil // the opening
	return w
}

// apply executes commands in one entry, and returns the first result. Like a node, it supplies a missing base.
func (w *lateWorld) apply(commands ...*logpb.Command) *core.Result {
	entry := proto.CloneOf(&logpb.Entry{Commands: commands})
	for _, c := range entry.Commands {
		c.Base = cmp.Or(c.Base, w.g.Revision())
	}
	payload, err := proto.Marshal(entry)
	if err != nil {
		w.t.Fatal(err)
	}
	out, err := w.g.Apply(w.g.Revision()+1, 1, payload)
	if err != nil {
		w.t.Fatal(err)
	}
	return out.Results[0]
}

func (w *lateWorld) deliver(c *logpb.Command) {
	w.m.Step(0, core.ReplicaMessage{Reply: &core.Reply{RequestID: c.RequestId, Result: w.apply(c)}})
}

// requests returns the commands that the member sends now. No time passes in these tests.
func (w *lateWorld) requests() (all []*logpb.Command) {
	w.m.Tick(0)
	for _, msg := range w.m.TakeOutput().Messages {
		if msg.Command != nil {
			all = append(all, msg.Command)
		}
	}
	w.copies = append(w.copies, all...)
	return all
}

// settle answers the member until it has no more requests.
func (w *lateWorld) settle() {
	for range 10 {
		all := w.requests()
		if len(all) == 0 {
			return
		}
		for _, c := range all {
			w.deliver(c)
		}
	}
	w.t.Fatal("the member keeps sending requests")
}

// discardReplies executes so many requests of others that the registry keeps no earlier reply.
func (w *lateWorld) discardReplies() {
	for range core.MaxReplies/core.MaxBatch + 1 {
		batch := make([]*logpb.Command, core.MaxBatch)
		for i := range batch {
			batch[i] = &logpb.Command{RequestId: fmt.Sprint(w.g.Revision(), "/", i), Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: 99}}}
		}
		w.apply(batch...)
	}
}

func (w *lateWorld) stand() {
	if err := w.m.Stand(&logpb.Selector{Id: "s"}, 0); err != nil {
		w.t.Fatal(err)
	}
}

func (w *lateWorld) withdraw() { w.m.Withdraw(&logpb.Selector{Id: "s"}) }
func (w *lateWorld) rest()     { w.m.Rest("s") }
func (w *lateWorld) ready()    { w.m.Ready("s") }

// electable resigns the scope if the member leads it, and reports whether the member is elected again.
func (w *lateWorld) electable() bool {
	if t, led := w.g.Token("s"); led {
		w.m.GiveUp(t.Scope, t.Fence)
		w.settle()
	}
	_, led := w.g.Token("s")
	return led
}

func TestALateCopyUndoesNoLaterRequest(t *testing.T) {
	type step = func(*lateWorld)
	stand, withdraw, rest, ready := (*lateWorld).stand, (*lateWorld).withdraw, (*lateWorld).rest, (*lateWorld).ready
	for name, c := range map[string]struct {
		before      []step
		late, later step
		electable   bool
	}{
		"rest":     {[]step{stand}, rest, ready, true},
		"ready":    {[]step{stand, rest}, ready, rest, false},
		"stand":    {nil, stand, withdraw, false},
		"withdraw": {[]step{stand}, withdraw, stand, true},
	} {
		t.Run(name, func(t *testing.T) {
			w := newLateWorld(t)
			for _, do := range append(c.before, c.late) {
				do(w)
				w.settle()
			}
			late := w.copies[len(w.copies)-1]
			c.later(w)
			w.settle()
			w.discardReplies()
			w.deliver(late)
			w.settle()
			if got := w.electable(); got != c.electable {
				t.Errorf("after a late copy of {%v}, electable is %v", late, got)
			}
		})
	}
}

// An idle member has seen no recent revision, so the registry refuses its first request.
func TestARestThatIsTooOldIsSentAgainAtOnce(t *testing.T) {
	w := newLateWorld(t)
	w.stand()
	w.settle()
	w.discardReplies()
	w.copies = nil
	w.rest()
	w.settle()
	if len(w.copies) != 2 || w.copies[0].RequestId == w.copies[1].RequestId {
		t.Errorf("want two requests with different ids, have %v", w.copies)
	}
	if w.electable() {
		t.Error("the rest had no effect")
	}
}

func TestARetryOfARestKeepsItsBase(t *testing.T) {
	w := newLateWorld(t)
	w.rest()
	first := w.requests()[0]
	w.m.Step(0, core.ReplicaMessage{View: &core.View{Session: w.m.Session(), Revision: 100, Live: true}})
	w.m.Attached(0)
	if retry := w.requests()[0]; !proto.Equal(retry, first) || first.Base == 0 {
		t.Errorf("{%v} is repeated as {%v}", first, retry)
	}
}
