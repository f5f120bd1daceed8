package cluster_test

import (
	"context"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// jobs lets every member stand for any job.
const jobs = `access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: ["job/*"]}
`

// TestALeaderThatDoesNotLetGoIsEvicted: one whose function hangs loses its scope as soon as it hears of
// that, one that renews its lease and does not listen when the lease has run out.
func TestALeaderThatDoesNotLetGoIsEvicted(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: jobs})
	admin := newAdmin(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	hung := lead(t, c, "hung", "job/hung", func(context.Context) { <-ctx.Done() })
	<-hung
	admin.evict(ctx, t, c, "job/hung", core.DefaultTTL/2)

	deaf := newRogue(t, c, "deaf")
	if _, err := deaf.members.Stand(ctx, &controlpb.StandRequest{RequestId: "stand", Session: deaf.session, Selector: &controlpb.Selector{Id: "job/deaf"}}); err != nil {
		t.Fatal(err)
	}
	defer deaf.renew(t)()
	admin.evict(ctx, t, c, "job/deaf", core.DefaultEpsilon.Stretch(core.DefaultTTL)+core.DefaultTTL/2)
}

// TestAHandOverDoesNotWaitForAColdSuccessor: the leader works on while its successor prepares.
func TestAHandOverDoesNotWaitForAColdSuccessor(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: jobs})
	admin := newAdmin(t, c)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	stopped := make(chan time.Time, 1)
	<-lead(t, c, "first", "job/warm", func(ctx context.Context) {
		<-ctx.Done()
		stopped <- time.Now()
	})
	const takes = time.Second
	follows := lead(t, c, "second", "job/warm", func(ctx context.Context) { <-ctx.Done() }, func(o *client.Options) {
		o.Prepare = func(context.Context, client.Token) error {
			time.Sleep(takes) // the work of preparing
			return nil
		}
	})
	var asked time.Time
	harness.Await(t, 10*time.Second, "the second standing", func() error {
		asked = time.Now()
		_, err := admin.Transfer(ctx, &controlpb.TransferRequest{Scope: "job/warm", ToMember: "second"})
		return err
	})
	before, after := <-stopped, <-follows
	t.Logf("FIGURE asked for a hand-over: the leader works on for %v, and its successor works %v later", before.Sub(asked).Round(time.Millisecond), after.Sub(before).Round(time.Millisecond))
	if gap := after.Sub(before); before.Sub(asked) < takes || gap > harness.Within(takes/2) {
		t.Errorf("the leader stopped %v after it was handing over, and nobody worked for %v", before.Sub(asked), gap)
	}
}

// evict has an heir stand for a scope that is led, takes it from its leader, and measures how long it
// takes until the heir leads.
func (a admin) evict(ctx context.Context, t *testing.T, c *harness.Cluster, scope string, within time.Duration) {
	t.Helper()
	heir := "heir-of-" + scope[len("job/"):]
	follows := lead(t, c, heir, scope, func(ctx context.Context) { <-ctx.Done() })
	harness.Await(t, 10*time.Second, heir+" standing", func() error {
		_, err := a.Transfer(ctx, &controlpb.TransferRequest{Scope: scope, ToMember: heir, Within: durationpb.New(core.MaxTTL)})
		return err // it is refused before
	})
	evicted := time.Now()
	if _, err := a.Transfer(ctx, &controlpb.TransferRequest{Scope: scope, Within: durationpb.New(0)}); err != nil {
		t.Fatal(err)
	}
	took := (<-follows).Sub(evicted)
	t.Logf("FIGURE %s: another leads %v after the eviction", scope, took.Round(time.Millisecond))
	if within = harness.Within(within); took > within {
		t.Errorf("another leads %s after %v, want %v at most", scope, took, within)
	}
}

// lead has a member of this process lead a scope. It returns when it did.
func lead(t *testing.T, c *harness.Cluster, id, scope string, work func(ctx context.Context), change ...func(*client.Options)) <-chan time.Time {
	t.Helper()
	o := client.Options{MemberID: id, TLS: memberFiles(t, c, id)}
	for _, f := range change {
		f(&o)
	}
	for _, n := range c.Nodes {
		o.Endpoints = append(o.Endpoints, n.GRPC)
	}
	m, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	leads, ended := make(chan time.Time, 16), make(chan error, 1)
	ctx, stop := context.WithCancel(context.Background())
	go func() {
		ended <- m.Run(ctx, []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error {
			leads <- time.Now()
			work(ctx)
			return nil
		})
	}()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("%s: %v", id, err)
		}
		_ = m.Close()
	})
	return leads
}
