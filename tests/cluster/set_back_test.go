package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// TestSetBackAndLostData restores copies of all data directories after more was elected:
// a member that led since has it noticed. Then leaderd fence jump is run for every node, and
// a resource that remembers the fences of before takes the new leaders; and again when all
// data is lost.
func TestSetBackAndLostData(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: `access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: [global-control], maxPriority: 100}
`})
	copies := t.TempDir()
	killAll(c)
	for _, n := range c.Nodes {
		if err := os.CopyFS(filepath.Join(copies, n.ID), os.DirFS(n.DataDir)); err != nil {
			t.Fatal(err)
		}
	}
	resource := core.NewGuard(nil)
	startAll(c)
	before := c.AwaitSettled(20 * time.Second)
	for range 3 { // so the copies, started again, will not have given as many fences before the member tells them
		killAll(c)
		startAll(c)
		before = awaitElectedAnew(t, c, before)
	}
	leads := runWitness(t, c)
	killAll(c) // all are elected anew, which the copies do not know
	startAll(c)
	before = awaitElectedAnew(t, c, before)
	admit(t, resource, before)
	harness.Await(t, 20*time.Second, "the member leading", func() error { return leads(before.ByScope[core.GlobalControl].FenceToken) })

	killAll(c)
	restore := func(n *harness.Node) error { return os.CopyFS(n.DataDir, os.DirFS(filepath.Join(copies, n.ID))) }
	for _, n := range c.Nodes {
		if err := errors.Join(os.RemoveAll(n.DataDir), restore(n)); err != nil {
			t.Fatal(err)
		}
	}
	startAll(c)
	harness.Await(t, 20*time.Second, "a report that the log was set back", func() error {
		for _, n := range c.Nodes {
			recorded := metricOf(t, n, `mesh_leadership_records_total{kind="split_brain"}`) > 0
			if recorded && n.LoggedSince(0, "log-set-back") && n.LoggedSince(0, "leaderd fence jump") {
				return nil
			}
		}
		return errors.New("no node's log tells")
	})

	for _, lost := range []struct {
		what, found string
		spoil       func(n *harness.Node) error
	}{
		{"copies restored", "ends at entry", restore},
		{"all lost", "a new log is created", func(*harness.Node) error { return nil }},
	} {
		killAll(c)
		for _, n := range c.Nodes {
			if err := os.RemoveAll(n.DataDir); err != nil {
				t.Fatal(err)
			}
			if err := lost.spoil(n); err != nil {
				t.Fatal(err)
			}
			said, err := harness.Leaderd("fence", "jump", "--config", n.Config, "--yes").CombinedOutput()
			if err != nil || !strings.Contains(string(said), lost.found) {
				t.Fatalf("%s: fence jump for %s: %v\n%s", lost.what, n.ID, err, said)
			}
		}
		startAll(c)
		start := time.Now()
		before = awaitElectedAnew(t, c, before)
		t.Logf("FIGURE %s: all led anew %v after the start", lost.what, time.Since(start).Round(time.Millisecond))
		admit(t, resource, before)
		for _, n := range c.Nodes {
			if metricOf(t, n, rollbackReports) > 0 {
				t.Errorf("%s: %s reports a rollback after the jump", lost.what, n.ID)
			}
		}
	}
}

// Nobody runs leaderd fence jump. The tokens are safe anyway, but the jobs and scopes are gone, so the loss must be reported.
func TestAClusterThatIsRebuiltOnEmptyDisks(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: `access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: [global-control], maxPriority: 100}
`})
	resource, leads := core.NewGuard(nil), runWitness(t, c)
	harness.Await(t, 20*time.Second, "the member leading", func() error { return leads(1) })
	before := c.AwaitSettled(20 * time.Second)
	admit(t, resource, before)
	reports := func() (sum float64) {
		for _, n := range c.Nodes {
			sum += max(metricOf(t, n, rollbackReports), 0)
		}
		return sum
	}
	if n := reports(); n > 0 {
		t.Errorf("a new cluster has %v reports of a rollback", n)
	}

	killAll(c)
	for _, n := range c.Nodes {
		if err := os.RemoveAll(n.DataDir); err != nil {
			t.Fatal(err)
		}
	}
	startAll(c)
	admit(t, resource, awaitElectedAnew(t, c, before))
	harness.Await(t, 20*time.Second, "a report of the member that outlived the data", func() error {
		if reports() == 0 {
			return errors.New("no node has one")
		}
		return nil
	})
}

const rollbackReports = `mesh_leadership_split_brain_total{reason="log-set-back"}`

// The registrar never hears of these members' tokens: the first exits with its lease, the second has never led, and the third
// names only its cursor.
func TestARollbackIsReportedWithoutALiveSession(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1})
	n := c.Nodes[0]
	const lost = 1 << 52
	for i, m := range []struct {
		id      string
		request *controlpb.AttachRequest
	}{
		{"leader", &controlpb.AttachRequest{Kind: &controlpb.AttachRequest_KeepAlive{KeepAlive: &controlpb.KeepAliveRequest{
			Session: lost, Number: 1, Led: []*controlpb.Claim{{Scope: "backup", FenceToken: lost}}}}}},
		{"standby", &controlpb.AttachRequest{Kind: &controlpb.AttachRequest_OpenSession{OpenSession: &controlpb.OpenSessionRequest{
			RequestId: "open", MemberId: "standby", Ttl: durationpb.New(time.Minute), Base: lost}}}},
		{"poller", nil},
	} {
		pair, err := c.Authority.IssueMember(m.id)
		if err != nil {
			t.Fatal(err)
		}
		conn, err := grpc.NewClient(n.GRPC, grpc.WithTransportCredentials(credentials.NewTLS(c.ClientTLS(pair))))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		member := controlpb.NewLeadershipMemberServiceClient(conn)
		stream, err := member.Attach(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		harness.Await(t, 10*time.Second, "one report about "+m.id, func() (err error) {
			if m.request == nil {
				_, err = member.KeepAlive(t.Context(), &controlpb.KeepAliveRequest{Session: lost, Number: 1, Cursor: lost})
			} else {
				err = stream.Send(m.request)
			}
			if got := metricOf(t, n, rollbackReports); got != float64(i+1) {
				return errors.Join(fmt.Errorf("%v reports in all", got), err)
			}
			return nil
		})
		n.AwaitLogged(0, `"leader":"`+m.id+`"`)
	}
}

// runWitness runs a member that comes first for global-control. The function that it returns
// says whether it led under a fence, or why not.
func runWitness(t *testing.T, c *harness.Cluster) (led func(fence uint64) error) {
	t.Helper()
	o := client.Options{MemberID: "witness", TLS: memberFiles(t, c, "witness")}
	for _, n := range c.Nodes {
		o.Endpoints = append(o.Endpoints, n.GRPC)
	}
	m, err := client.New(o)
	if err != nil {
		t.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	var latest atomic.Uint64
	go func() {
		ended <- m.Run(ctx, []client.Scope{{ID: core.GlobalControl, Priority: 100}}, func(ctx context.Context, token client.Token) error {
			latest.Store(token.Fence)
			<-ctx.Done()
			return nil
		})
	}()
	t.Cleanup(func() {
		stop()
		if err := <-ended; err != nil {
			t.Errorf("the member: %v", err)
		}
	})
	return func(fence uint64) error {
		if got := latest.Load(); got < fence {
			return fmt.Errorf("it led under %d, not yet %d", got, fence)
		}
		return nil
	}
}

func killAll(c *harness.Cluster) {
	for _, n := range c.Nodes {
		n.Kill()
	}
}

func startAll(c *harness.Cluster) {
	for _, n := range c.Nodes {
		n.Start()
	}
}

// admit has a resource take an action of every leader.
func admit(t *testing.T, resource *core.Guard, leaders harness.Leaders) {
	t.Helper()
	for scope, token := range leaders.ByScope {
		if err := resource.Admit(scope, token.FenceToken); err != nil {
			t.Error(err)
		}
	}
}
