//go:build setup

package figures

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// drained is how many scopes a member leads that hands them all over.
const drained = 5000

// drainSettings let three members stand for them.
const drainSettings = `access:
  grants:
    - {match: "spiffe://cluster-test/member/*", scopes: [{kind: job}, "job/*"], maxPriority: 100}
log: {level: warn}
`

// BenchmarkDrain drains a member that leads thousands of scopes, attached like any other
// process to a cluster of three leaderd.
func BenchmarkDrain(b *testing.B) {
	measureHandOver(b, func(registry controlpb.LeadershipRegistryServiceClient, _ context.CancelFunc) (start time.Time) {
		harness.Await(b, 20*time.Second, "the registry's version knowing drains", func() error {
			start = time.Now()
			_, err := registry.Cordon(b.Context(), &controlpb.CordonRequest{RequestId: "drain", MemberId: "first", Drain: true, Why: "to be measured"})
			return err
		})
		return start
	})
}

// BenchmarkEndOfRun ends the Run of such a member, whose client lives on.
func BenchmarkEndOfRun(b *testing.B) {
	measureHandOver(b, func(_ controlpb.LeadershipRegistryServiceClient, endRun context.CancelFunc) time.Time {
		start := time.Now()
		endRun()
		return start
	})
}

// measureHandOver reports how long it took from begin until others acted in every scope, and
// how long nobody acted in a scope: from the end of its leader's function to the beginning of
// its successor's.
func measureHandOver(b *testing.B, begin func(controlpb.LeadershipRegistryServiceClient, context.CancelFunc) time.Time) {
	for range b.N { // all of it counts, so that there are few
		c := harness.New(b, harness.Options{Settings: drainSettings})
		registry := controlpb.NewLeadershipRegistryServiceClient(adminOf(b, c))
		declareJobs(b, registry)
		acts := &deeds{at: map[string][]deed{}}
		endRun := acts.lead(b, c, "first", 100)
		acts.await(b, func(last map[string]deed) int { return countBy(last, "first") })
		acts.lead(b, c, "left-1", 0)
		acts.lead(b, c, "left-2", 0)
		awaitStanding(b, registry, 3+3) // those of the nodes

		start := begin(registry, endRun)
		acts.await(b, func(last map[string]deed) int { return countBy(last, "left-1") + countBy(last, "left-2") })
		took, gaps := acts.since(b, start)
		b.ReportMetric(took.Seconds()*1000, "all-ms")
		b.ReportMetric(float64(gaps[len(gaps)/2].Microseconds())/1000, "unled-p50-ms")
		b.ReportMetric(float64(gaps[len(gaps)*99/100].Microseconds())/1000, "unled-p99-ms")
		b.ReportMetric(float64(gaps[len(gaps)-1].Microseconds())/1000, "unled-max-ms")
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func adminOf(b *testing.B, c *harness.Cluster) *transport.Channel {
	pair, err := c.Authority.IssueClient(transport.RoleAdmin)
	must(b, err)
	return channel(b, c.Nodes[0].GRPC, c.ClientTLS(pair), transport.OnlyHTTP2)
}

func declareJobs(b *testing.B, registry controlpb.LeadershipRegistryServiceClient) {
	const together = 1000
	for i := 0; i < drained; i += together {
		jobs := &controlpb.DeclareScopesRequest{RequestId: fmt.Sprint("jobs-", i)}
		for j := range together {
			jobs.Scopes = append(jobs.Scopes, &controlpb.ScopeSpec{Id: fmt.Sprintf("job/%04d", i+j), Kind: "job"})
		}
		_, err := registry.DeclareScopes(b.Context(), jobs)
		must(b, err)
	}
}

// awaitStanding waits until so many sessions stand for something.
func awaitStanding(b *testing.B, registry controlpb.LeadershipRegistryServiceClient, want int) {
	harness.Await(b, 20*time.Second, "every member standing", func() error {
		answer, err := registry.ListSessions(b.Context(), &controlpb.ListSessionsRequest{})
		if err != nil {
			return err
		}
		standing := 0
		for _, s := range answer.GetSessions() {
			if len(s.GetStands()) > 0 {
				standing++
			}
		}
		if standing != want {
			return fmt.Errorf("%d sessions stand, want %d", standing, want)
		}
		return nil
	})
}

// deed is the beginning or the end of one leader's acting in a scope.
type deed struct {
	member string
	begun  bool
	at     time.Time
}

// deeds are what all members did, by scope, in order.
type deeds struct {
	mu sync.Mutex
	at map[string][]deed
}

func (d *deeds) note(scope, member string, begun bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.at[scope] = append(d.at[scope], deed{member, begun, time.Now()})
}

// lead starts a member that stands for all jobs, until its Run is ended.
func (d *deeds) lead(b *testing.B, c *harness.Cluster, id string, priority int32) (endRun context.CancelFunc) {
	m := memberOf(b, c, client.Options{MemberID: id})
	ctx, stop := context.WithCancel(context.Background())
	result := make(chan error, 1)
	go func() {
		result <- m.Run(ctx, []client.Scope{{Kind: "job", Priority: priority}}, func(ctx context.Context, token client.Token) error {
			d.note(token.Scope, id, true)
			<-ctx.Done()
			d.note(token.Scope, id, false)
			return nil
		})
	}()
	b.Cleanup(func() {
		stop()
		if err := <-result; err != nil {
			b.Errorf("%s: %v", id, err)
		}
		_ = m.Close() // its cluster may be gone
	})
	return stop
}

func memberOf(b *testing.B, c *harness.Cluster, o client.Options) *client.Client {
	dir := b.TempDir()
	pair, err := c.Authority.IssueMember(o.MemberID)
	must(b, err)
	files := transport.Files{CA: filepath.Join(dir, "ca.pem"), Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	for path, pem := range map[string][]byte{files.CA: c.Authority.CertPEM(), files.Cert: pair.Cert, files.Key: pair.Key} {
		must(b, os.WriteFile(path, pem, 0o600)) // not synced, because there may be thousands of members
	}
	o.TLS, o.Logger = files, slog.New(slog.DiscardHandler)
	for _, n := range c.Nodes {
		o.Endpoints = append(o.Endpoints, n.GRPC)
	}
	m, err := client.New(o)
	must(b, err)
	return m
}

// await waits until the count of scopes, of what last happened in each, is that of all.
func (d *deeds) await(b *testing.B, count func(last map[string]deed) int) {
	harness.Await(b, time.Minute, "every scope acted in", func() error {
		d.mu.Lock()
		defer d.mu.Unlock()
		last := make(map[string]deed, len(d.at))
		for scope, all := range d.at {
			last[scope] = all[len(all)-1]
		}
		if n := count(last); n != drained {
			return fmt.Errorf("%d of %d are", n, drained)
		}
		return nil
	})
}

// countBy counts the scopes in which the member acts.
func countBy(last map[string]deed, member string) (n int) {
	for _, one := range last {
		if one.begun && one.member == member {
			n++
		}
	}
	return n
}

// since is the time from a call until the last successor acted, and the times in which
// nobody did, shortest first. Two at a time must never have acted.
func (d *deeds) since(b *testing.B, start time.Time) (took time.Duration, gaps []time.Duration) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for scope, all := range d.at {
		for i, one := range all {
			switch {
			case one.begun != (i%2 == 0):
				b.Errorf("%s: two acted: %v", scope, all)
			case i > 0 && one.begun && all[i-1].at.After(start):
				gaps = append(gaps, one.at.Sub(all[i-1].at))
				took = max(took, one.at.Sub(start))
			}
		}
	}
	if len(gaps) < drained {
		b.Fatalf("%d hand-overs of %d scopes", len(gaps), drained)
	}
	slices.Sort(gaps)
	return took, gaps
}
