// Package virtualcluster_test tests the SDK and the nodes together, in virtual time. Most tests run a scenario on the cluster behind
// leadershiptest, whose settings, disks and registries they can read and change.
package virtualcluster_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

var billingScope = client.Scope{ID: "billing"}

type workFunc = func(context.Context, client.Token) error

// scenario is a cluster in virtual time, with the helpers that the scenario tests share.
type scenario struct {
	*testcluster.Cluster
	t *testing.T
}

func newScenario(t *testing.T, o testcluster.Options) scenario {
	t.Helper()
	return scenario{testcluster.Start(t, o), t}
}

func play(t *testing.T, test func(t *testing.T, s scenario)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) { test(t, newScenario(t, testcluster.Options{})) })
}

// join starts a member that runs f for the scopes, and gives it a second to campaign.
func (s scenario) join(o client.Options, f workFunc, scopes ...client.Scope) *client.Client {
	c := s.Member(o)
	go func() { _ = c.Run(s.t.Context(), scopes, f) }()
	time.Sleep(time.Second)
	return c
}

// stopsIn returns a function that leads until its context ends, and then needs d to stop.
func (s scenario) stopsIn(d time.Duration) workFunc {
	return func(ctx context.Context, _ client.Token) error {
		<-ctx.Done()
		select {
		case <-time.After(d):
		case <-s.t.Context().Done():
		}
		return nil
	}
}

// must ends the test if a call to the registry failed.
func (s scenario) must(_ any, err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// ask requests a transfer, and does not wait for it to happen.
func (s scenario) ask(r *controlpb.TransferRequest) {
	s.t.Helper()
	r.RequestId = rand.Text()
	s.must(s.Registry().Transfer(s.t.Context(), r))
}

// declareJobs declares n scopes of the kind job, and returns their ids.
func (s scenario) declareJobs(n int) (ids []string) {
	s.t.Helper()
	r := &controlpb.DeclareScopesRequest{RequestId: rand.Text()}
	for i := range n {
		ids = append(ids, fmt.Sprintf("job/%04d", i))
		r.Scopes = append(r.Scopes, &controlpb.ScopeSpec{Id: ids[i], Kind: "job"})
	}
	s.must(s.Registry().DeclareScopes(s.t.Context(), r))
	return ids
}

func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// leaderOf returns the id of the member that holds a scope, or "" if none of them does.
func leaderOf(scope string, members ...*client.Client) string {
	for _, c := range members {
		if _, holds := c.Holds(scope); holds {
			return c.MemberID()
		}
	}
	return ""
}

// happensWithin lets at most limit pass, and reports whether the condition was met in that time.
func happensWithin(limit time.Duration, met func() bool) bool {
	for end := time.Now().Add(limit); !met(); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			return false
		}
	}
	return true
}
