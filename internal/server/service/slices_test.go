package service_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// watched is a node that lets a test act around each hold of its registry.
type watched struct {
	*apitest.Node
	around func(hold func())
}

func (w *watched) View(f func(*registry.Registry, replica.Status)) {
	w.around(func() { w.Node.View(f) })
}

func shardID(i int) string { return fmt.Sprintf("shard/orders/%05d", i) }

// bigService returns a node on which the copies of one member lead shards. A coordinator that has stopped has assigned every
// second shard to its leader, and the others to a process that is gone.
func bigService(tb testing.TB, copies, shards int) *watched {
	n := apitest.New(tb)
	n.Declare(core.GlobalControl)
	coordinator := n.Join("coordinator")
	n.Apply(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: coordinator, Selector: &logpb.Selector{}}}})
	for i := range copies {
		n.Apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: "billing", Process: fmt.Sprint("pod-", i), Weight: 1, TtlNs: int64(time.Minute), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: core.KindShard}}},
		}}})
	}
	n.Wall += int64(time.Hour)
	for from := 0; from < shards; from += 512 {
		var ids []string
		for i := from; i < min(from+512, shards); i++ {
			ids = append(ids, shardID(i))
		}
		n.Declare(ids...)
		assign := &logpb.Assign{}
		n.View(func(g *registry.Registry, _ replica.Status) {
			lead, _ := g.Token(core.GlobalControl)
			assign.Coordinator = &logpb.Coordinator{Scope: lead.Scope, Fence: lead.Fence, MemberId: lead.LeaderID}
			for i, id := range ids {
				token, _ := g.Token(id)
				assign.Assignments = append(assign.Assignments, &logpb.Assignment{Scope: id, MemberId: "billing", Process: []string{token.Process, "gone"}[i%2]})
			}
		})
		n.Apply(&logpb.Command{Kind: &logpb.Command_Assign{Assign: assign}})
	}
	n.Leave(coordinator)
	return &watched{Node: n, around: func(hold func()) { hold() }}
}

func bigReads(ctx context.Context, s *service.Server) map[string]func() (proto.Message, error) {
	return map[string]func() (proto.Message, error){
		"peers":     func() (proto.Message, error) { return s.ListPeers(ctx, &controlpb.ListPeersRequest{}) },
		"processes": func() (proto.Message, error) { return s.ListProcesses(ctx, &controlpb.ListProcessesRequest{}) },
		"workers": func() (proto.Message, error) {
			return s.ListProcesses(ctx, &controlpb.ListProcessesRequest{Scope: "shard/*"})
		},
		"scopes":      func() (proto.Message, error) { return s.ListScopes(ctx, &controlpb.ListScopesRequest{}) },
		"leaders":     func() (proto.Message, error) { return s.ListLeaders(ctx, &controlpb.ListLeadersRequest{}) },
		"assignments": func() (proto.Message, error) { return s.ListAssignments(ctx, &controlpb.ListAssignmentsRequest{}) },
		"sessions":    func() (proto.Message, error) { return s.ListSessions(ctx, &controlpb.ListSessionsRequest{}) },
		"status":      func() (proto.Message, error) { return s.ReadStatus(ctx, &controlpb.ReadStatusRequest{}) },
	}
}

// Allocations stand for the work. Copying a list of pointers needs only one.
func TestMoreScopesDoNotLengthenAHoldOfTheRegistry(t *testing.T) {
	const few, many = service.MaxSlice, 4 * service.MaxSlice
	largestHolds := func(shards int) map[string]uint64 {
		node, largest := bigService(t, 16, shards), map[string]uint64{}
		node.Apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "billing", Cordoned: true, Drain: true}}})
		for name, read := range bigReads(t.Context(), service.New(service.Options{Source: node})) {
			node.around = func(hold func()) {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				hold()
				runtime.ReadMemStats(&after)
				largest[name] = max(largest[name], after.Mallocs-before.Mallocs)
			}
			if _, err := read(); err != nil {
				t.Fatal(name, err)
			}
		}
		return largest
	}
	small := largestHolds(few)
	for name, allocations := range largestHolds(many) {
		if allocations > 2*small[name]+100 {
			t.Errorf("%s: one hold has %d allocations with %d shards, and %d with %d", name, allocations, many, small[name], few)
		}
	}
}

func TestTheScopesOfSessionsCountTowardsASlice(t *testing.T) {
	const parts = 3
	node, holds := bigService(t, 4*parts, parts*service.MaxSlice), 0
	s := service.New(service.Options{Source: node})
	node.around = func(hold func()) { holds++; hold() }
	if answer, err := s.ListSessions(t.Context(), &controlpb.ListSessionsRequest{}); err != nil || len(answer.Sessions) != 4*parts || holds < parts {
		t.Errorf("got %d sessions in %d holds (%v), want at least %d holds", len(answer.GetSessions()), holds, err, parts)
	}
}

func TestAListInSlicesHasEveryLastingItemOnce(t *testing.T) {
	const shards = 2*service.MaxSlice + 10
	node, holds := bigService(t, 4, shards), 0
	node.Declare("zz/retired")
	s := service.New(service.Options{Source: node})
	node.around = func(hold func()) {
		hold()
		if holds++; holds == 2 { // the ids are copied, and the first slice is read
			node.Retire("zz/retired")
		}
		node.Declare(fmt.Sprint("a/new", holds))
	}
	var before uint64
	node.Node.View(func(g *registry.Registry, _ replica.Status) { before = g.Revision() })
	answer, err := s.ListScopes(t.Context(), &controlpb.ListScopesRequest{})
	if answer.GetRevision() != before {
		t.Errorf("the list has revision %d, but lacks the scopes that were declared after %d", answer.GetRevision(), before)
	}
	want := []string{core.GlobalControl}
	for i := range shards {
		want = append(want, shardID(i))
	}
	if got := idsOf(answer.GetScopes(), (*controlpb.Scope).GetId); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %d scopes (%v), want %d", len(got), err, len(want))
	}
	status, _ := s.ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
	if status.UnmetAssignmentCount != shards/2 || len(status.UnmetAssignments) == 0 || status.UnmetAssignments[0].Scope != shardID(1) {
		t.Errorf("the status counts %d unmet assignments, want %d, and lists %v", status.UnmetAssignmentCount, shards/2, status.UnmetAssignments)
	}
}

func TestAListFailsIfTheNodeFallsBehindBetweenSlices(t *testing.T) {
	node, holds := bigService(t, 4, service.MaxSlice+10), 0
	s := service.New(service.Options{Source: node})
	node.around = func(hold func()) {
		hold()
		if holds++; holds == 2 {
			node.SetReady("it has lost contact")
		}
	}
	if _, err := s.ListScopes(t.Context(), &controlpb.ListScopesRequest{}); err == nil || core.AsRefusal(err).Code != core.CodeUnavailable {
		t.Errorf("got %v, want unavailable", err)
	}
}
