//go:build setup

package figures

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// crowdSettings let one machine play all members, who each lead their part of the jobs.
const crowdSettings = drainSettings + `limits: {connections: 20000, connectionsPerAddress: 20000, handshakeTimeout: 60s, requestsPerSecond: 100000, burst: 100000, scopesPerMember: 75000}
`

// BenchmarkCrowd has members come that lead some scopes each, in waves, and reports how long
// that takes, what was lost on the way, and what it costs to keep them.
func BenchmarkCrowd(b *testing.B) {
	for _, c := range []struct {
		members, wave, each int
		ttl                 time.Duration
	}{
		{1, 1, 10, 2 * time.Second}, {1, 1, 10_000, 2 * time.Second}, {1000, 1000, 10, 2 * time.Second},
		{6000, 6000, 1, 30 * time.Second}, // each may connect to all nodes: this process needs 18,000 open files
		// 50 sessions are reserved for the nodes.
		{core.MaxSessions - 50, 1000, 1, 20 * time.Second}, {core.MaxSessions - 50, 250, 1, 30 * time.Second}, {core.MaxStoodScopes/10 - 50, 250, 10, 30 * time.Second},
	} {
		b.Run(fmt.Sprintf("members=%d/each=%d/ttl=%v", c.members, c.each, c.ttl), func(b *testing.B) { crowd(b, c.members, c.wave, c.each, c.ttl) })
	}
}

func crowd(b *testing.B, members, wave, each int, ttl time.Duration) {
	const measured = 30 * time.Second
	for range b.N { // all of it counts, so that there are few
		c := harness.New(b, harness.Options{Settings: crowdSettings})
		clients, jobs := make([]*client.Client, members), []client.Scope{}
		for i := range clients {
			clients[i] = memberOf(b, c, client.Options{MemberID: fmt.Sprint("member-", i), TTL: ttl})
			for j := range each {
				jobs = append(jobs, client.Scope{ID: fmt.Sprint("job/", i*each+j), Kind: "job", Labels: map[string]string{"of": clients[i].MemberID()}})
			}
		}
		for some := range slices.Chunk(jobs, 1000) {
			must(b, clients[0].Declare(b.Context(), some...))
		}
		var leading, lost atomic.Int64
		var runs sync.WaitGroup
		defer func() { // they leave as they came
			for some := range slices.Chunk(clients, wave) {
				var closing sync.WaitGroup
				for _, m := range some {
					closing.Go(func() { _ = m.Close() }) // its session may have to expire
				}
				closing.Wait()
			}
			runs.Wait()
			b.ReportMetric(float64(lost.Load()), "lost-in-all")
		}()
		awaitLed := func(want int) {
			harness.Await(b, 3*time.Minute, "every scope led", func() error {
				if n := leading.Load(); n != int64(want) {
					return fmt.Errorf("%d of %d are", n, want)
				}
				return nil
			})
		}
		start := time.Now()
		for i, m := range clients {
			if i%wave == 0 {
				awaitLed(i * each)
			}
			scopes := []client.Scope{{Kind: "job", Labels: jobs[i*each].Labels}}
			runs.Go(func() {
				err := m.Run(b.Context(), scopes, func(lease context.Context, _ client.Token) error {
					leading.Add(1)
					<-lease.Done()
					leading.Add(-1)
					if !errors.Is(context.Cause(lease), client.ErrClosed) {
						lost.Add(1)
					}
					return nil
				})
				if !errors.Is(err, client.ErrClosed) {
					b.Error(err)
				}
			})
		}
		awaitLed(len(jobs))
		b.ReportMetric(time.Since(start).Seconds(), "all-led-s")
		b.ReportMetric(float64(lost.Load()), "lost-coming")
		time.Sleep(measured / 6) // the audit trail is written
		before, used, own := lost.Load(), cpuOf(c), ownCPU(b)
		time.Sleep(measured)
		b.ReportMetric((cpuOf(c)-used).Seconds()*float64(time.Minute/measured), "servers-cpu-s/min")
		b.ReportMetric((ownCPU(b)-own).Seconds()*float64(time.Minute/measured), "members-cpu-s/min")
		b.ReportMetric(float64(lost.Load()-before), "lost-after")
	}
}

func cpuOf(c *harness.Cluster) (sum time.Duration) {
	for _, n := range c.Nodes {
		sum += n.CPU()
	}
	return sum
}

func ownCPU(b *testing.B) time.Duration {
	var used syscall.Rusage
	must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &used))
	return time.Duration(used.Utime.Nano() + used.Stime.Nano())
}
