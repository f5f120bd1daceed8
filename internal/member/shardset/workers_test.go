package shardset

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func joinedSession(id uint64, name string, count int) *logpb.Session {
	sel := JoinSelector(name, count)
	return &logpb.Session{Id: id, Stands: []*logpb.Stand{
		{Selector: &logpb.Selector{Kind: core.KindShard, Namespace: name}}, {Selector: &logpb.Selector{Kind: sel.Kind, Labels: sel.Labels}},
	}}
}

func TestFirstWorkersFindsTheOldestSessionOfEachCount(t *testing.T) {
	sessions := []*logpb.Session{joinedSession(1, "other", 2)}
	for i, count := range []int{0, Max + 1, 16, 16, 32, 8, 4} {
		sessions = append(sessions, joinedSession(uint64(i+2), "orders", count))
	}
	found := ""
	FirstWorkers(sessions, "orders", func(session core.SessionID, count int) { found += fmt.Sprintf("%d:%d ", session, count) })
	if found != "4:16 6:32 7:8 " {
		t.Errorf("found %s", found)
	}
}

func TestAWorkersCountPrecedesTheDeclaredShardsButNotTheirLabels(t *testing.T) {
	for label, want := range map[string]int{"": 1, "2": 2} {
		s := summarize([]declared{{ID: Scope("orders", 0), Label: label}, {ID: Scope("orders", 1), Label: label}})
		s.Workers = []*controlpb.ShardWorker{{Count: 1}}
		if got := Count(s); got != want || Check(s, "orders", 3-want, false) == nil {
			t.Errorf("with the label %q, the count is %d, want only %d", label, got, want)
		}
	}
}

// Each summary costs one such search.
func BenchmarkFirstWorkers(b *testing.B) {
	var sessions []*logpb.Session
	for id := range uint64(500) {
		sessions = append(sessions, joinedSession(id, "orders", Max))
	}
	for b.Loop() {
		FirstWorkers(sessions, "orders", func(core.SessionID, int) {})
	}
}
