// Package apitest provides a node for tests: a real registry to which a test
// writes entries, without a log, clock or network. It also has what the tests of the service and of its HTTP API share.
package apitest

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Node satisfies service.Source. It is ready from the start.
type Node struct {
	tb       testing.TB
	mu       sync.RWMutex
	registry *registry.Registry
	status   replica.Status
	changed  chan struct{}
	index    uint64
	expires  int64

	// Wall is stamped on the next entries, Unix nanoseconds.
	Wall int64
	// Holds is what Held tells, at the time Now.
	Holds []lease.Holding
	Now   core.Time
	// Barrier answers ReadBarrier; nil: at once.
	Barrier func(ctx context.Context) error
}

// New returns a node whose registry has its first entry.
func New(tb testing.TB) *Node {
	n := &Node{tb: tb, registry: registry.New(0), changed: make(chan struct{}), Wall: 1_790_000_000_000_000_000}
	n.status.Ready = true
	n.Apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "demo", Voters: []uint64{1}}}},
		&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}}})
	return n
}

// Apply writes one entry of commands, none of which may be refused.
func (n *Node) Apply(commands ...*logpb.Command) []*core.Result {
	n.tb.Helper()
	n.mu.Lock()
	defer n.mu.Unlock()
	n.index++
	for i, c := range commands {
		c.RequestId = fmt.Sprintf("r%d.%d", n.index, i)
		c.CorrelationId = "c-" + c.RequestId
		if err := registry.CompleteCommand(c); err != nil {
			n.tb.Fatal(err)
		}
	}
	payload, err := proto.Marshal(&logpb.Entry{Proposer: 1, WallNs: n.Wall, Commands: commands})
	if err != nil {
		n.tb.Fatal(err)
	}
	out, err := n.registry.Apply(n.index, 1, payload)
	if err != nil {
		n.tb.Fatal(err)
	}
	for _, r := range out.Results {
		if r.Code != "" {
			n.tb.Fatalf("refused: %v", r)
		}
	}
	n.status.Applied, n.status.Committed = n.index, n.index
	n.announce()
	return out.Results
}

func (n *Node) announce() {
	close(n.changed)
	n.changed = make(chan struct{})
}

// Declare declares scopes.
func (n *Node) Declare(ids ...string) {
	n.tb.Helper()
	d := &logpb.DeclareScopes{}
	for _, id := range ids {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: id})
	}
	n.Apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
}

// Retire retires scopes.
func (n *Node) Retire(ids ...string) {
	n.tb.Helper()
	n.Apply(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: ids}}})
}

// Join opens a session for a member that stands for every scope.
func (n *Node) Join(member string) (session uint64) {
	n.tb.Helper()
	opened := n.Apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: member, Weight: 1, TtlNs: int64(2 * time.Second)}}})
	session = opened[0].Session
	n.Apply(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: session, Selector: &logpb.Selector{}}}})
	return session
}

// Leave closes a session.
func (n *Node) Leave(session uint64) {
	n.tb.Helper()
	n.Apply(&logpb.Command{Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: session}}})
}

// Overrun writes so many records that the history keeps no earlier one.
func (n *Node) Overrun() {
	ids := make([]string, 1000)
	for i := range ids {
		ids[i] = fmt.Sprintf("filler/%d", i)
	}
	for range core.MaxHistory/(2*len(ids)) + 2 {
		n.Declare(ids...)
		n.Retire(ids...)
	}
}

// ChangeMesh writes events about members, nodes and the scope a, and then declares the scope last.
func (n *Node) ChangeMesh() {
	n.Apply(&logpb.Command{Kind: &logpb.Command_AnnounceVersion{AnnounceVersion: &logpb.AnnounceVersion{Replica: 1, MaxVersion: registry.ProtocolVersion,
		Node: &logpb.Node{Name: "node-2", PeerAddress: "127.0.0.1:1"}}}})
	n.Apply(&logpb.Command{Why: "kernel update", Actor: "ann", Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m", Cordoned: true}}},
		&logpb.Command{Kind: &logpb.Command_ReportSplitBrain{ReportSplitBrain: &logpb.ReportSplitBrain{Reports: []*logpb.SplitBrain{
			{Scope: "a", MemberId: "m", Fence: 7, Reason: registry.SplitBrainTwoClaimants}, {MemberId: "gone", Reason: registry.SplitBrainLeaderGone},
		}}}},
		&logpb.Command{Why: "more room", Kind: &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{To: "node-2"}}})
	n.Declare("last")
}

// SetReady changes whether the node can vouch for its copy; empty: it can.
func (n *Node) SetReady(notReadyReason string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.status.Ready, n.status.NotReadyReason = notReadyReason == "", notReadyReason
	n.announce()
}

// SetExpires changes what every token has as its end, in Unix nanoseconds.
func (n *Node) SetExpires(at int64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.expires = at
	n.announce()
}

func (n *Node) View(f func(g *registry.Registry, s replica.Status)) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	f(n.registry, n.status)
}

func (n *Node) Changed() <-chan struct{} {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.changed
}

func (n *Node) MemberID() string { return "node-1" }

func (n *Node) Held() (core.Time, []lease.Holding) { return n.Now, n.Holds }

func (n *Node) ReadBarrier(ctx context.Context) error {
	if n.Barrier == nil {
		return nil
	}
	return n.Barrier(ctx)
}

// Do writes c as an entry of its own.
func (n *Node) Do(_ context.Context, c *logpb.Command) (*core.Result, error) {
	return n.Apply(c)[0], nil
}

func (n *Node) ExpiresAt(core.SessionID) int64 {
	n.mu.RLock()
	defer n.mu.RUnlock()
	return n.expires
}

func (n *Node) Poll(sub *registry.Subscription, limit int) ([]registry.StreamItem, time.Duration) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	now := core.Time(time.Now().UnixNano())
	items, next := sub.PollAt(now, now, n.registry, limit)
	for _, item := range items {
		if item.Token != nil {
			item.Token.ExpiresAtWall = n.expires
		}
	}
	return items, next.Sub(now)
}

// CheckCursor starts a stream over that is ahead of this node, which holds everything.
func (n *Node) CheckCursor(ctx context.Context, sub *registry.Subscription) {
	if n.ReadBarrier(ctx) != nil {
		return
	}
	n.View(func(g *registry.Registry, _ replica.Status) {
		if sub.Ahead(g) {
			sub.Resync()
		}
	})
}

func (n *Node) NodesChanged() <-chan struct{} { return n.Changed() }
