package service_test

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// still is a node whose copy never changes.
type still struct {
	service.Source
	g *registry.Registry
}

func (s still) View(f func(*registry.Registry, replica.Status)) {
	f(s.g, replica.Status{Ready: true})
}

func (s still) ExpiresAt(core.SessionID) int64 { return 0 }

func applyTo(t *testing.T, g *registry.Registry, c *logpb.Command) {
	t.Helper()
	c.RequestId, c.Base = fmt.Sprint("r", g.Revision()), g.Revision()
	data, err := proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{c}})
	if err == nil {
		_, err = g.Apply(g.Revision()+1, 1, data)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// crowd is a registry in which as many members as wanted lead ten scopes each.
func crowd(t *testing.T, members int) *registry.Registry {
	t.Helper()
	g := registry.New(0)
	apply := func(c *logpb.Command) { t.Helper(); applyTo(t, g, c) }
	apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	for i := range members {
		kind := fmt.Sprint("kind", i)
		d := &logpb.DeclareScopes{}
		for j := range 10 {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprintf("%s/%d", kind, j), Kind: kind})
		}
		apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
		apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: 2e9, Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: kind}}},
		}}})
	}
	apply(&logpb.Command{Kind: &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: 1}}})
	return g
}

// A thousand members that wait ask about themselves, all at once: none may cost more for the others.
func TestSessionsOfOneMemberCostNothingForOthers(t *testing.T) {
	ctx := access.WithCaller(t.Context(), access.Caller{Name: "reader", Role: access.RoleRead})
	cost := func(members int) float64 {
		s := service.New(service.Options{Source: still{g: crowd(t, members)}})
		return testing.AllocsPerRun(100, func() {
			answer, err := s.ListSessions(ctx, &controlpb.ListSessionsRequest{MemberId: "m1"})
			if err != nil || len(answer.Sessions) != 1 || len(answer.Sessions[0].Leads) != 10 {
				t.Fatalf("%v, %v", answer, err)
			}
		})
	}
	if few, many := cost(2), cost(200); many > few+2 {
		t.Errorf("%v allocations among 200 members, %v among 2", many, few)
	}
}
