package leadershiptest

import (
	"cmp"
	"context"
	"crypto/rand"
	"log/slog"
	"testing"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Memory is the real registry of direct mode, on a store in memory that belongs to one test. Unlike a [Cluster], it also works
// in real time, so the code under test may use real sockets and databases. Call its methods from the goroutine of the test.
type Memory struct {
	t        testing.TB
	store    *memstore.Store
	operator *client.Client
}

// NewMemory returns an empty registry. It may be called within [testing/synctest.Test] or outside it.
func NewMemory(t testing.TB) *Memory {
	t.Helper()
	m := &Memory{t: t, store: memstore.New(true)}
	m.operator = m.start(client.Options{})
	return m
}

// Member returns a client that stands for one process, and is closed with the test. o.MemberID defaults to "test", and logs are
// discarded unless o.Logger is set. Member overrides the options for the connection, the witness and the clock.
func (m *Memory) Member(o client.Options) *client.Client {
	m.t.Helper()
	o.MemberID = cmp.Or(o.MemberID, "test")
	return m.start(o)
}

func (m *Memory) start(o client.Options) *client.Client {
	m.t.Helper()
	o.Clock, o.Witness, o.Logger = &testcluster.Clock{}, client.NoWitness, cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	c, err := direct.Start(m.t.Context(), direct.Options{Store: "memory", Open: m.store.Link(0).Open, Member: o})
	if err != nil {
		m.t.Fatalf("leadershiptest: %v", err)
	}
	m.t.Cleanup(func() { _ = c.Client.Close() }) // the test may have closed it
	return c.Client
}

// EndLease takes a scope from its leader, which cancels the context of its function. It does not wait for that function, and
// the member may be elected again. It fails the test if the scope has no leader.
func (m *Memory) EndLease(scope string) {
	m.t.Helper()
	ctx, cancel := context.WithTimeout(m.t.Context(), testcluster.Patience)
	defer cancel()
	request := &controlpb.TransferRequest{RequestId: rand.Text(), Scope: scope, Within: durationpb.New(0)}
	if _, err := controlpb.NewLeadershipRegistryServiceClient(m.operator).Transfer(ctx, request); err != nil {
		m.t.Fatalf("leadershiptest: cannot end the lease of %s: %v; wait until the work has started", scope, err)
	}
}
