package service_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// awaitCurrentRules waits until the registry follows the rules of this release, which include quotas.
func (w *world) awaitCurrentRules() {
	poll.Until(w.t, "the current rules apply", func() (current bool) {
		w.nodes[0].View(func(g *registry.Registry, _ replica.Status) { current = g.RulesVersion() == registry.ProtocolVersion })
		return current
	})
}

// gathering is a node that executes no command until all expected commands have arrived.
type gathering struct {
	service.Source
	expected *sync.WaitGroup
}

func (g gathering) Do(ctx context.Context, c *logpb.Command) (*core.Result, error) {
	g.expected.Done()
	g.expected.Wait()
	return g.Source.Do(ctx, c)
}

// All requests pass the node's early check before the first is executed, so only the registry can refuse them.
func TestConcurrentRequestsCannotExceedTheSessionLimit(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		const requests, limit = 20, 3
		var expected sync.WaitGroup
		expected.Add(requests)
		w := newWorld(t, 1, func(s settings) {
			s.options.Source, s.options.SessionsPerMember, s.options.Window = gathering{s.options.Source, &expected}, limit, time.Minute
		})
		w.awaitCurrentRules()
		c := w.nodes[0].member("all")
		var opened atomic.Int32
		var calls sync.WaitGroup
		for range requests {
			calls.Go(func() {
				if _, err := c.OpenSession(w.ctx(), openRequest("all", "job")); err != nil {
					refused(t, "a session too many", err, codes.ResourceExhausted, "limit")
					return
				}
				opened.Add(1)
			})
		}
		calls.Wait()
		if opened.Load() != limit {
			t.Errorf("%d sessions were opened, want %d", opened.Load(), limit)
		}
	})
}

// The scope quota applies however a member declares, and does not apply to an administrator.
func TestScopeQuotaCoversEveryWayToDeclare(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1, func(s settings) { s.options.ScopesPerMember = 1 })
		w.awaitCurrentRules()
		c := w.nodes[0].member("all")
		session := c.open("all", "first")
		_, err := c.OpenSession(w.ctx(), openRequest("all", "second"))
		refused(t, "OpenSession", err, codes.ResourceExhausted, "limit")
		_, err = c.Stand(w.ctx(), &controlpb.StandRequest{Session: session, Selector: &controlpb.Selector{Id: "second"}})
		refused(t, "Stand", err, codes.ResourceExhausted, "limit")
		_, err = c.registry.DeclareScopes(w.ctx(), &controlpb.DeclareScopesRequest{OnlyNew: true, Scopes: []*controlpb.ScopeSpec{{Id: "second"}}})
		refused(t, "DeclareScopes", err, codes.ResourceExhausted, "limit")
		if reply := c.attach().ask(standing("r", session, "second", 1), "r"); reply.Code != "limit" {
			t.Errorf("on a stream: got %v, want limit", reply)
		}
		state, err := c.mesh.ReadStatus(w.ctx(), &controlpb.ReadStatusRequest{})
		if reached := state.GetReachedLimits(); len(reached) != 1 || reached[0].GetSetting() != "limits.scopesPerMember" {
			t.Errorf("the status reports %v, %v", reached, err)
		}
		for i := range 3 {
			w.declare(fmt.Sprint("admin/", i))
		}
	})
}

// After a fence jump, the status and each vacancy say how long elections wait.
func TestElectionWaitIsReported(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 1)
		w.awaitCurrentRules()
		w.declare("job")
		var g *registry.Registry
		var err error
		w.nodes[0].View(func(live *registry.Registry, _ replica.Status) { g, err = registry.Restore(live.Snapshot(), 0) })
		if err != nil {
			t.Fatal(err)
		}
		before, err := w.nodes[0].client(transport.RoleRead).mesh.ReadStatus(w.ctx(), &controlpb.ReadStatusRequest{})
		if err != nil || before.ElectionWait != nil || before.Vacancies[0].Vacancy.Wait != nil {
			t.Fatalf("before the jump: %v, %v", before, err)
		}
		applyTo(t, g, &logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{To: 1 << 32, Above: 1 << 20, LongestTtlNs: int64(time.Minute)}}})
		after, err := service.New(service.Options{Source: still{g: g}}).ReadStatus(t.Context(), &controlpb.ReadStatusRequest{})
		if err != nil || after.ElectionWait.AsDuration() < time.Minute || after.Vacancies[0].Vacancy.Wait.AsDuration() != after.ElectionWait.AsDuration() {
			t.Errorf("after the jump: %v, %v", after, err)
		}
	})
}
