package transition

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// stepsOf returns the steps of a new registry that is bootstrapped, activated, and then applies one command per entry.
func stepsOf(t *testing.T, limits registry.Limits, more ...*logpb.Command) (steps []Step) {
	t.Helper()
	commands := []*logpb.Command{
		{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}},
		{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}}},
	}
	g := registry.New(0)
	g.Limit(0, limits)
	for i, c := range append(commands, more...) {
		c.RequestId, c.Base = fmt.Sprint("request-", i), g.Revision()
		data, err := proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{c}})
		if err != nil {
			t.Fatal(err)
		}
		before := StateOf(g)
		out, err := g.Apply(uint64(i+1), 1, data)
		if err != nil {
			t.Fatal(err)
		}
		steps = append(steps, Step{Before: before, After: StateOf(g), Outcome: out, Limits: limits})
	}
	return steps
}

// A store that has lost writes replays its log, so the states of the next step share no messages.
func TestStatesAreComparedByValue(t *testing.T) {
	announce := func() *logpb.Command {
		c := &logpb.AnnouncePeriod{Scope: "job/a", Key: "k", Period: &logpb.Period{Schedule: "1s", StartS: 1}}
		return &logpb.Command{Kind: &logpb.Command_AnnouncePeriod{AnnouncePeriod: c}}
	}
	first, replayed := stepsOf(t, registry.Limits{}, announce(), announce()), stepsOf(t, registry.Limits{}, announce(), announce())
	s := replayed[len(replayed)-1]
	s.Before = first[len(first)-1].Before
	s.Fail = func(_ check.Property, _, format string, args ...any) { t.Errorf(format, args...) }
	if len(s.Before.Jobs) != 1 {
		t.Fatalf("the first announcement left the jobs %v", s.Before.Jobs)
	}
	s.Check()
}
