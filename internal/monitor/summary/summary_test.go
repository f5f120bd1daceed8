package summary_test

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// mesh is a registry whose entries all have the same time. Its workers therefore take only their first eight shards.
type mesh struct {
	testing.TB
	*registry.Registry
}

func newMesh(t testing.TB) mesh {
	m := mesh{t, registry.New(0)}
	m.applyf(`bootstrap {cluster_id: "c" voters: 1}`)
	m.applyf(`activate_version {version: %d}`, registry.ProtocolVersion)
	m.applyf(`end_formation {formation: 1}`)
	return m
}

func (m mesh) must(err error) {
	if m.Helper(); err != nil {
		m.Fatal(err)
	}
}

func (m mesh) applyf(format string, args ...any) {
	c := &logpb.Command{}
	m.must(prototext.Unmarshal(fmt.Appendf(nil, format, args...), c))
	c.RequestId, c.CorrelationId = fmt.Sprint(m.Revision()), "test"
	m.must(registry.CompleteCommand(c))
	entry, err := proto.Marshal(&logpb.Entry{WallNs: 1, Commands: []*logpb.Command{c}})
	m.must(err)
	_, err = m.Apply(m.Revision()+1, 1, entry)
	m.must(err)
}

func (m mesh) declare(prefix string, n int) {
	var scopes []byte
	for i := range n {
		if scopes = fmt.Appendf(scopes, `scopes {id: "%s/%04d"}`, prefix, i); i%500 == 499 || i == n-1 {
			m.applyf(`declare_scopes {%s}`, scopes)
			scopes = nil
		}
	}
}

func (m mesh) worker(process, set string, reports bool) {
	m.applyf(`open_session {member_id: "w" process: %q weight: 1 ttl_ns: 2000000000 stands {selector {kind: "shard" namespace: %q} reports: %t}}`,
		process, set, reports)
}

func ignore(*registry.CensusEntry) {}

func (m mesh) wantSet(got *controlpb.SetStatus, text string) {
	m.Helper()
	want := &controlpb.SetStatus{}
	if m.must(prototext.Unmarshal([]byte(text), want)); !proto.Equal(got, want) {
		m.Errorf("got %v\nwant %v", got, want)
	}
}

func TestEachSetIsCountedByStateCauseAndProcess(t *testing.T) {
	m := newMesh(t)
	m.worker("good", "a", false)
	m.worker("hung", "b", true)
	m.declare("shard/a", 9)
	m.declare("shard/b", 2)
	m.declare("shard/c", 1000)
	m.declare("billing", 3)

	s := summary.Of(m.Census(1+int64(time.Minute)), ignore)
	m.wantSet(s.Sets[0], `name: "c" unserved_since {nanos: 1} shards: 1000 vacant: 1000
		causes {reason: "nobody-stands" shards: 1000 examples: ["shard/c/0000", "shard/c/0001", "shard/c/0002"]}`)
	m.wantSet(s.Sets[1], `name: "b" unserved_since {nanos: 1} shards: 2 stalled: 2 processes: 1 smallest_share: 2 largest_share: 2 shares {member_id: "w" process: "hung" stalled: 2}
		stalled_processes: 1 stalled_examples: ["shard/b/0000", "shard/b/0001"] stalled_for {seconds: 60}`)
	m.wantSet(s.Sets[2], `name: "a" unserved_since {nanos: 1} shards: 9 open: 8 queued: 1 processes: 1 smallest_share: 8 largest_share: 8
		shares {member_id: "w" process: "good" open: 8} causes {reason: "queued" shards: 1 examples: "shard/a/0008"}`)
	if got := fmt.Sprint(s.Others, *s.Processes[0], *s.Processes[1]); got != "map[nobody-stands:3] {w good 8} {w hung 2}" {
		t.Errorf("got the other vacancies and the processes %s", got)
	}
	if early := summary.Of(m.Census(1), ignore).Sets; early[1].Causes[0].Reason != registry.VacantStarting || early[2].Opening != 2 {
		t.Errorf("during the cold start, the sets are %v", early)
	}
}

func TestLimitsKeepOutagesAndSmallSets(t *testing.T) {
	m := newMesh(t)
	for i := range 10 {
		m.worker(fmt.Sprint("p", i), "large", false)
	}
	m.worker("only", "small", false)
	m.declare("shard/large", 20)
	m.declare("shard/small", 1)
	if s := summary.Of(m.Census(1), ignore); s.LimitShares(4) != 7 || len(s.Sets[0].Shares) != 3 || s.Sets[0].Processes != 10 || len(s.Sets[1].Shares) != 1 {
		t.Errorf("got %v", s.Sets)
	}
	for i := range summary.MaxSets {
		m.declare(fmt.Sprint("shard/z", i), 1)
	}
	if s := summary.Of(m.Census(1), ignore); s.SetCount != summary.MaxSets+2 || s.Sets[len(s.Sets)-1].Vacant != 1 {
		t.Errorf("of %d sets, the last is %v", s.SetCount, s.Sets[len(s.Sets)-1])
	}
}

func TestShardsHideNoOtherScope(t *testing.T) {
	ids := []string{core.GlobalControl, "billing", "tenant/1"}
	for i := range 50 {
		ids = append(ids, fmt.Sprintf("shard/a/%02d", i))
	}
	for n := range len(ids) {
		first := summary.First{N: n, Order: summary.ByImportance}
		for _, i := range rand.New(rand.NewPCG(uint64(n), 0)).Perm(len(ids)) {
			first.Add(&registry.CensusEntry{Scope: &logpb.Scope{Spec: &logpb.ScopeSpec{Id: ids[i]}}})
		}
		same := func(e registry.CensusEntry, id string) bool { return e.Scope.Spec.Id == id }
		if !slices.EqualFunc(first.Sorted(), ids[:n], same) || first.Omitted() != len(ids)-n {
			t.Errorf("the first %d are %v, and %d are omitted", n, first.Sorted(), first.Omitted())
		}
	}
}

// BenchmarkSummary has 500 workers and 100,000 shards, of which almost all are queued. Only the census holds the registry.
func BenchmarkSummary(b *testing.B) {
	m := newMesh(b)
	for set := range 10 {
		m.declare(fmt.Sprint("shard/s", set), 10_000)
	}
	for i := range 500 {
		m.worker(fmt.Sprint("p", i), "", true)
	}
	b.Run("census", func(b *testing.B) {
		for b.Loop() {
			m.Census(int64(time.Minute))
		}
	})
	b.Run("all", func(b *testing.B) {
		for b.Loop() {
			if s := summary.Of(m.Census(int64(time.Minute)), ignore); s.SetCount != 10 || s.Sets[1].Queued != 10_000 {
				b.Fatal(s.Sets)
			}
		}
	})
}
