package virtualcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/server/stream"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// callsOf returns a call of each kind that a client can make.
func callsOf(ctx context.Context, c *client.Client, scope string) map[string]func() error {
	read := func(linearizable bool) error {
		_, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: scope, Linearizable: linearizable})
		return err
	}
	return map[string]func() error{
		"a plain read":        func() error { return read(false) },
		"a linearizable read": func() error { return read(true) },
		"a write":             func() error { return c.Declare(ctx, client.Scope{ID: scope}) },
		"a subscription": func() error {
			for _, err := range c.Events(ctx, client.Watch{Scope: scope}) {
				return err
			}
			return errors.New("no event")
		},
	}
}

// registrarFirst returns the nodes, starting with the registrar.
func (s scenario) registrarFirst() []*testcluster.Machine {
	at := slices.IndexFunc(s.Nodes, func(n *testcluster.Machine) bool { return n.Name == s.Registrar() })
	return slices.Concat(s.Nodes[at:], s.Nodes[:at])
}

// Members choose their nodes at random, so some use the registrar, and some each survivor. A round trip takes 2 ms.
func TestAKilledRegistrarDelaysNoCallByMoreThanRoundTrips(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		members := map[string]*client.Client{}
		for i := range 9 {
			scope := fmt.Sprint("scope-", i)
			members[scope] = s.Member(client.Options{MemberID: scope, TTL: 300 * time.Millisecond})
			campaignFor(t, members[scope], scope)
		}
		var calling sync.WaitGroup
		defer calling.Wait()
		tokens := map[string]client.Token{}
		for scope, m := range members {
			tokens[scope] = s.AwaitLeader(scope, m)
		}
		killed := time.Now().Add(50 * time.Millisecond)
		for scope, m := range members {
			for kind, call := range callsOf(t.Context(), m, scope) {
				calling.Go(func() {
					for began := time.Now(); time.Since(killed) < 50*time.Millisecond; began = time.Now() {
						if err := call(); err != nil || time.Since(began) > 70*time.Millisecond {
							t.Errorf("%s took %v: %v", kind, time.Since(began), err)
							return
						}
					}
				})
			}
		}
		time.Sleep(time.Until(killed))
		s.registrarFirst()[0].Kill()
		time.Sleep(time.Second)
		for scope, m := range members {
			if now, holds := m.Holds(scope); !holds || now.Fence != tokens[scope].Fence {
				t.Errorf("the leader of %s lost its lease", scope)
			}
		}
	})
}

func TestANodeWithoutAQuorumSoonRefusesReadsAtOnce(t *testing.T) {
	play(t, func(t *testing.T, s scenario) {
		time.Sleep(time.Second)
		nodes := s.registrarFirst()
		nodes[1].Kill()
		nodes[0].Kill()
		time.Sleep(10 * time.Millisecond)
		for _, want := range []time.Duration{core.DefaultElectionTimeout / 2, 0} {
			began := time.Now()
			err := stream.DoubtAfterElection(nodes[2].Host())
			if took := time.Since(began); err == nil || took > want {
				t.Errorf("got %v after %v, want a refusal within %v", err, took, want)
			}
			time.Sleep(core.DefaultElectionTimeout)
		}
	})
}
