//go:build setup

package figures

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// crowdSettings let one member declare all the jobs. The limits on connections and requests are the defaults.
const crowdSettings = drainSettings + "limits: {scopesPerMember: 75000}\n"

// allMembers is the quota of sessions, less some for the nodes' own members.
const allMembers = core.MaxSessions - 50

// BenchmarkCrowd starts many members at the same moment, which each lead some scopes, and later stops them at the same
// moment. It reports how long that takes, how many leases were lost, and what it costs to keep the members. The nodes'
// own members lead their scopes throughout, with the default TTL. The process needs a file descriptor per member.
func BenchmarkCrowd(b *testing.B) {
	b.Run("all-at-once-default-limits", func(b *testing.B) { crowd(b, drainSettings, allMembers, 1, 30*time.Second) })
	for _, c := range []struct {
		members, each int
		ttl           time.Duration
	}{
		{1, 10, 2 * time.Second}, {1, 10_000, 2 * time.Second}, {1000, 10, 2 * time.Second},
		{allMembers, 1, 20 * time.Second}, {core.MaxStoodScopes/10 - 50, 10, 30 * time.Second},
	} {
		b.Run(fmt.Sprintf("members=%d/each=%d/ttl=%v", c.members, c.each, c.ttl), func(b *testing.B) { crowd(b, crowdSettings, c.members, c.each, c.ttl) })
	}
}

func crowd(b *testing.B, settings string, members, each int, ttl time.Duration) {
	const measured = 30 * time.Second
	for range b.N { // all of it counts, so that there are few
		c := harness.New(b, harness.Options{Settings: settings})
		ofNodes := c.AwaitSettled(harness.StartWithin)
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
		defer func() {
			start := time.Now()
			var unconfirmed atomic.Int64
			for _, m := range clients {
				runs.Go(func() {
					if m.Close() != nil { // its session has to expire
						unconfirmed.Add(1)
					}
				})
			}
			runs.Wait()
			b.ReportMetric(time.Since(start).Seconds(), "all-closed-s")
			b.ReportMetric(float64(unconfirmed.Load()), "closes-unconfirmed")
			b.ReportMetric(float64(lost.Load()), "lost-in-all")
			b.ReportMetric(float64(deposed(b, c, ofNodes)), "lost-by-nodes")
		}()
		usedBefore, ownBefore := cpuOf(c), ownCPU(b)
		start := time.Now()
		for i, m := range clients {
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
		var mostFiles int
		harness.Await(b, 30*time.Second, "every scope led", func() error {
			mostFiles = max(mostFiles, openFiles())
			if n := leading.Load(); n != int64(len(jobs)) {
				return fmt.Errorf("%d of %d are", n, len(jobs))
			}
			return nil
		})
		b.ReportMetric(float64(mostFiles), "most-open-files")
		b.ReportMetric((cpuOf(c) - usedBefore).Seconds(), "servers-cpu-s-coming")
		b.ReportMetric((ownCPU(b) - ownBefore).Seconds(), "members-cpu-s-coming")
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

// deposed counts the scopes that no longer have the leadership that they had before.
func deposed(b *testing.B, c *harness.Cluster, before harness.Leaders) (n int) {
	for scope, was := range before.ByScope {
		var now harness.LeadersAnswer
		harness.Await(b, 10*time.Second, "the leader of "+scope, func() error {
			answer, err := c.Nodes[0].Get("/control/leaders?scope=" + url.QueryEscape(scope))
			switch {
			case err != nil:
				return err
			case answer.Status != http.StatusOK:
				return fmt.Errorf("status %d: %s", answer.Status, answer.Body)
			}
			return json.Unmarshal(answer.Body, &now)
		})
		if len(now.Tokens) != 1 || now.Tokens[0].FenceToken != was.FenceToken {
			n++
		}
	}
	return n
}

// openFiles returns how many files this process has open, on Linux 6.2 and later. Elsewhere it returns 0.
func openFiles() int {
	info, err := os.Stat("/proc/self/fd")
	if err != nil {
		return 0
	}
	return int(info.Size())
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
