package direct_test

import (
	"context"
	"errors"
	"log/slog"
	"maps"
	"math"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// slowWrite holds each revision long enough for a test to read all lists.
const slowWrite = 20 * time.Millisecond

// A dead worker has more shards than one entry vacates, so the expiries of the others are still queued.
func TestTheListsAgreeAfterAWorkerDied(t *testing.T) {
	t.Run("direct", func(t *testing.T) {
		withFleet(t, func(f *fleet) {
			worker := f.near(client.Options{})
			last := serveAll(f.T, worker.Client, core.MaxShardBatch+10)
			own, _ := worker.Holds(last)
			noError(f.T, worker.Assign(f.Context(), own, client.Assignment{Scope: last, Member: own.LeaderID, Process: own.Process}))
			worker.crash()
			tool, err := direct.Start(f.Context(), direct.Options{Store: "memory", Open: f.Link(slowWrite).Open,
				Member: client.Options{Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness}})
			noError(f.T, err)
			defer tool.Client.Close()
			o, _ := tool.API()
			lists{f.T, tool.Client, o.Source.View}.check(last)
		})
	})
	t.Run("cluster", func(t *testing.T) {
		virtual.Test(t, func(t *testing.T) {
			c := testcluster.Start(t, testcluster.Options{Latency: slowWrite / 1000})
			testcluster.PowerOff(c.Nodes)
			for _, n := range c.Nodes {
				n.Disk.SyncTime = slowWrite
				n.Start()
			}
			c.Await("a registrar", func() bool { return c.Registrar() != "" })
			worker := c.Connect("w", testcluster.Certificate(c.Authority.IssueMember("w")), client.Options{MemberID: "w", Clock: &testcluster.Clock{}})
			last := serveAll(t, worker, core.ShardBatch+10)
			c.Cut("w")
			lists{t, c.Operator, c.Nodes[0].Host().View}.check(last)
		})
	})
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// serveAll returns the shard whose expiry will be recorded last.
func serveAll(t *testing.T, worker *client.Client, n int) string {
	set, err := shards.Open(t.Context(), worker, "orders", n)
	noError(t, err)
	go func() { _ = set.Run(t.Context(), shards.Callbacks{}) }()
	poll.Until(t, "all shards", func() bool { _, held := worker.Holds(set.Scope(n - 1)); return held && len(worker.Held()) == n })
	return set.Scope(n - 1)
}

type lists struct {
	*testing.T
	reader *client.Client
	view   func(func(*registry.Registry, replica.Status))
}

// fences maps each led scope to its fencing token.
type fences map[string]uint64

func (l lists) check(last string) {
	before, from := l.agreed(last)
	for orphans := 0; orphans == 0; <-time.After(slowWrite / 10) {
		l.view(func(g *registry.Registry, _ replica.Status) {
			if orphans = g.Orphans(); orphans == 0 && g.Revision() > from && len(g.Tokens()) == 0 {
				l.Error("no expiry was queued")
				orphans = -1
			}
		})
	}
	during, revision := l.agreed(last)
	if len(before) == 0 || len(during) > 0 {
		l.Errorf("the worker is listed for %d shards during its lease, and for %d afterwards", len(before), len(during))
	}
	l.watchUntilVacant(before, from, last)
	l.watchUntilVacant(during, revision, last)
}

// agreed returns the list of leaders and its revision, and compares the other lists with it.
func (l lists) agreed(explained string) (fences, uint64) {
	api, ctx := controlpb.NewLeadershipRegistryServiceClient(l.reader), l.Context()
	leaders, err := api.ListLeaders(ctx, &controlpb.ListLeadersRequest{})
	noError(l.T, err)
	scopes, err := api.ListScopes(ctx, &controlpb.ListScopesRequest{})
	noError(l.T, err)
	listed, ofScopes := fences{}, fences{}
	for _, t := range leaders.Tokens {
		listed[t.Scope] = uint64(t.FenceToken)
	}
	for _, s := range scopes.Scopes {
		if s.Leader != nil {
			ofScopes[s.Id] = uint64(s.Leader.FenceToken)
		}
	}
	if measured := l.metrics(); !maps.Equal(listed, ofScopes) || !maps.Equal(listed, measured) {
		l.Errorf("%d leaders at revision %d, but %d scopes have one at revision %d, and %d in the metrics",
			len(listed), leaders.Revision, len(ofScopes), scopes.Revision, len(measured))
	}
	one, err := api.ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: explained})
	noError(l.T, err)
	why, err := controlpb.NewLeadershipPlacementServiceClient(l.reader).ExplainScope(ctx, &controlpb.ExplainScopeRequest{Scope: explained})
	noError(l.T, err)
	if want := listed[explained]; uint64(why.GetLeader().GetFenceToken()) != want || (len(one.Tokens) > 0) != (want > 0) {
		l.Errorf("%s is listed with the fence %d, alone as %v, and explained with %v", explained, want, one.Tokens, why.GetLeader())
	}
	assigned, err := controlpb.NewLeadershipPlacementServiceClient(l.reader).ListAssignments(ctx, &controlpb.ListAssignmentsRequest{})
	noError(l.T, err)
	for _, a := range assigned.Assignments {
		if (a.LeaderId != "") != (listed[a.Scope] > 0) {
			l.Errorf("%s is listed with the fence %d, but its assignment is %v", a.Scope, listed[a.Scope], a)
		}
	}
	return listed, leaders.Revision
}

func (l lists) metrics() fences {
	snapshot, err := telemetry.TakeSnapshot(l.view, 2*core.MaxShardBatch)
	noError(l.T, err)
	var text strings.Builder
	noError(l.T, snapshot.Write(&text))
	found := fences{}
	for _, m := range regexp.MustCompile(`leader_fence\{.*scope="(.*)"\} (.*)`).FindAllStringSubmatch(text.String(), -1) {
		fence, err := strconv.ParseFloat(m[2], 64)
		noError(l.T, err)
		found[m[1]] = uint64(fence)
	}
	return found
}

// watchUntilVacant applies the events after a list's revision to it. They must empty it, and include the queued expiry.
func (l lists) watchUntilVacant(table fences, revision uint64, queued string) {
	ctx, cancel := context.WithTimeout(l.Context(), 10*time.Second)
	defer cancel()
	expired := false
	for e, err := range l.reader.Events(ctx, client.Watch{From: &core.Cursor{Revision: revision, Ordinal: math.MaxUint32}}) {
		switch noError(l.T, err); e.Kind {
		case core.EventElected.String(), core.EventSnapshot.String():
			l.Fatalf("unexpected event %+v", e)
		case core.EventExpired.String():
			delete(table, e.Scope)
			if expired = expired || e.Scope == queued; expired && len(table) == 0 {
				return
			}
		}
	}
	l.Errorf("a watcher from revision %d still has %d leaders; it saw the expiry of %s: %v", revision, len(table), queued, expired)
}

func TestACrashLoopIsListedAndExplained(t *testing.T) {
	withFleet(t, func(f *fleet) {
		const scope = "billing"
		reader := f.near(client.Options{})
		told := func() (uint32, string) {
			listed, err := controlpb.NewLeadershipRegistryServiceClient(reader).ListScopes(f.Context(), &controlpb.ListScopesRequest{Scope: scope, Linearizable: true})
			noError(f.T, err)
			why, err := controlpb.NewLeadershipPlacementServiceClient(reader).ExplainScope(f.Context(), &controlpb.ExplainScopeRequest{Scope: scope})
			noError(f.T, err)
			return listed.Scopes[0].FailedAttempts, strings.Join(why.Sentences, " ")
		}
		for i := range 4 {
			leader := f.near(client.Options{})
			f.serve(leader, client.Scope{ID: scope})
			if <-time.After(30 * time.Second); i < 3 {
				leader.crash()
			}
		}
		if attempts, why := told(); attempts != 3 || !strings.Contains(why, "3 attempts in a row") || !strings.Contains(why, "has lasted a minute") {
			f.Errorf("after three crashes, the scope is listed with %d, and explained as: %s", attempts, why)
		}
		<-time.After(time.Minute)
		if attempts, why := told(); attempts != 0 || strings.Contains(why, "attempts") {
			f.Errorf("after a steady minute, the scope is listed with %d failures, and explained as: %s", attempts, why)
		}
	})
}

func TestALostResignationIsRepeatedWithItsFailure(t *testing.T) {
	withFleet(t, func(f *fleet) {
		p, failure := f.near(client.Options{}), make(chan error, 1)
		f.tasks.Go(func() {
			_ = p.Run(f.Context(), []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) (err error) {
				select {
				case err = <-failure:
				case <-ctx.Done():
				}
				return err
			})
		})
		<-time.After(2 * time.Second)
		standby := f.Backup()
		failure <- errors.New("failed")
		<-time.After(time.Second) // a loss during the backoff would end the whole session
		f.restart(0, standby)
		<-time.After(20 * time.Second)
		why, err := controlpb.NewLeadershipPlacementServiceClient(p).ExplainScope(f.Context(), &controlpb.ExplainScopeRequest{Scope: "work"})
		noError(f.T, err)
		if text := strings.Join(why.Sentences, " "); !strings.Contains(text, `after its work had failed (reason given: "the store restarted`) {
			f.Errorf("the scope is explained as: %s", text)
		}
	})
}
