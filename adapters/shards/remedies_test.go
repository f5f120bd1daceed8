package shards

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// coordinated starts sound workers, with 24 shards for each, and a coordinator, and balances their load.
func coordinated(t *testing.T, names ...string) (s *loaded, c *Coordinator, workers []*client.Client) {
	s = startLoaded(t, 0, 24*len(names))
	for _, name := range names {
		workers = append(workers, s.work(name, sound))
	}
	c = s.coordinate("first")
	s.balance(c, 12)
	return s, c, workers
}

// wantShares wants each of n workers to own at least so many shards.
func wantShares(t *testing.T, l Loads, n, least int) {
	t.Helper()
	shares := map[string]int{}
	for _, s := range l.Shards {
		shares[s.Worker]++
	}
	if len(shares) != n || slices.Min(slices.Collect(maps.Values(shares))) < least {
		t.Errorf("the workers own %v, want %d workers with at least %d shards each", shares, n, least)
	}
}

func TestAnOverloadedWorkerIsRelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, workers := coordinated(t, "gone")
		s.work("a", overloaded)
		s.balance(c, 8)
		_ = workers[0].Close()
		s.balance(c, 1)
		for _, name := range []string{"b", "c", "d"} {
			s.work(name, sound)
		}
		s.balance(c, 15)
		s.wantBalanced(c, "a", "b", "c", "d")
	})
}

func TestAWorkerThatNeverReportsGetsItsShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, _ := coordinated(t, "a")
		s.work("b", mute)
		l, _ := s.balance(c, 38)
		wantShares(t, l, 2, 11)
	})
}

func TestABrokenWorkerGetsNoMoreShardsThanFromTheCluster(t *testing.T) {
	var alone, with int64
	synctest.Test(t, func(t *testing.T) {
		s := startLoaded(t, 0, 24)
		s.work("a", sound)
		time.Sleep(2 * time.Second)
		s.work("bad", broken)
		time.Sleep(time.Minute)
		alone = s.wasted.Load()
	})
	synctest.Test(t, func(t *testing.T) {
		s, c, _ := coordinated(t, "a")
		s.work("bad", broken)
		s.balance(c, 60)
		with = s.wasted.Load()
	})
	t.Logf("in a minute it was given %d shards with a coordinator, and %d without", with, alone)
	if with == 0 || with > alone {
		t.Error("want at least one attempt, and no more than without")
	}
}

func TestAssignmentsToFormerWorkersEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, workers := coordinated(t, "a1")
		s.idle.Store(true)
		_, _ = workers[0].Close(), c.set.client.Close()
		s.work("a2", sound)
		c = s.coordinate("second")
		s.work("b2", sound)
		l, _ := s.balance(c, 8)
		wantShares(t, l, 2, 11)
		if left, err := c.set.client.Assignments(t.Context(), ""); len(left) > 0 || err != nil {
			t.Errorf("%d assignments are left: %v", len(left), err)
		}
	})
}

func TestBalanceLeavesATransferredShardAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, workers := coordinated(t, "a", "b")
		scope, to := c.set.Scope(0), workers[0]
		if _, owns := to.Holds(scope); owns {
			to = workers[1]
		}
		placed := s.Transfer(scope, to)
		l, _ := s.balance(c, 12)
		if now, _ := to.Holds(scope); now.Fence != placed.Fence || !l.Shards[0].Held || l.Shards[0].Assignee != "" {
			t.Errorf("the transferred shard is %+v", l.Shards[0])
		}
		if load, mean := busiest(l); load > 1.3*mean {
			t.Errorf("the other shards do not make up for it: the busiest worker has %.2f times the mean", load/mean)
		}
	})
}

func TestADeploymentMovesEachShardAtMostTwice(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, c, workers := coordinated(t, "a", "b", "c", "d")
		s.gained.Store(0)
		for n, old := range workers {
			s.work(fmt.Sprint("new", n), sound)
			s.balance(c, 6)
			_ = old.Close()
			s.balance(c, 3)
		}
		s.balance(c, 5)
		s.wantBalanced(c, "new0", "new1", "new2", "new3")
		moves := float64(s.gained.Load()) / float64(len(s.keys))
		if t.Logf("%.2f moves for each shard", moves); moves > 2 {
			t.Error("want at most 2")
		}
	})
}

func TestCallsToACordonedShardFailAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t, 4)
		worker, early := s.join("a:1"), s.open("early:1", 4)
		scope, operator := worker.Scope(worker.Of("/k")), s.ScopeCordons()
		s.order(early.Transport(key, s.Transport("early")), time.Second/10)
		if _, err := operator.CordonScopes(t.Context(), &controlpb.CordonScopesRequest{Scopes: []string{scope}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		s.join("b:1")
		for _, caller := range []*Set{early, s.open("late:1", 4)} {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := caller.Owner(ctx, "/k"); !errors.Is(err, route.ErrCordoned) {
				t.Errorf("%s got %v", caller.client.MemberID(), err)
			}
			cancel()
		}
		answer, err := (&http.Client{Transport: s.Transport("browser")}).Get("http://a:1/v1/k")
		if err != nil {
			t.Fatal(err)
		}
		text, _ := io.ReadAll(answer.Body)
		if answer.Body.Close(); answer.StatusCode != http.StatusServiceUnavailable || !strings.Contains(string(text), "cordoned") {
			t.Errorf("a forwarded call got %s: %s", answer.Status, text)
		}
		if err := early.client.Run(t.Context(), []client.Scope{{ID: scope, NoWait: true}}, nil); !errors.Is(err, client.ErrBusy) {
			t.Errorf("a try-lock got %v", err)
		}
		if _, err := operator.UncordonScopes(t.Context(), &controlpb.UncordonScopesRequest{Scopes: []string{scope}}); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Second)
		if _, err := early.Owner(t.Context(), "/k"); err != nil {
			t.Errorf("after the cordon: %v", err)
		}
	})
}
