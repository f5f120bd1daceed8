package shards

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// instance is a worker whose shards take time to prepare.
type instance struct {
	*Set
	terminate          func()
	stopped            chan struct{}
	held, gained, cold atomic.Int64
}

// start starts workers of one member, 200 ms apart, and gives them time to take the shards.
func (s *loaded) start(capacity int, names ...string) (all []*instance) {
	for _, name := range names {
		ctx, terminate := context.WithCancel(s.t.Context())
		w, warm := &instance{terminate: terminate, stopped: make(chan struct{})}, &sync.Map{}
		w.Set = s.open(client.Options{MemberID: "worker", Process: name, Capacity: capacity, Prepare: func(ctx context.Context, t client.Token) error {
			warm.Store(t.Scope, backoff.Sleep(ctx, s.prepare))
			return nil
		}})
		gained := func(_ context.Context, _ int, t client.Token) error {
			if _, prepared := warm.LoadAndDelete(t.Scope); !prepared {
				w.cold.Add(1)
			}
			w.gained.Add(1)
			w.held.Add(1)
			return nil
		}
		go func() {
			defer close(w.stopped)
			_ = w.RunAndDrain(ctx, drainWithin, Callbacks{Gained: gained, Lost: func(context.Context, int, client.Token) { w.held.Add(-1) }})
		}()
		all = append(all, w)
		time.Sleep(200 * time.Millisecond)
	}
	time.Sleep(4 * time.Second)
	return all
}

// terminate stops workers, and returns how long they took.
func terminate(all ...*instance) time.Duration {
	began := time.Now()
	for _, w := range all {
		w.terminate()
	}
	for _, w := range all {
		<-w.stopped
	}
	return time.Since(began)
}

func ownersAmong(all []*instance) map[string]string {
	owners := map[string]string{}
	for _, w := range all {
		for _, h := range w.client.Held() {
			owners[h.Scope] = h.Process
		}
	}
	return owners
}

func TestWorkersThatStartTogetherGetOnlyTheirShares(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		all := startLoaded(t, 0, 60).start(12, "a", "b", "c", "d", "e", "f")
		for _, w := range all {
			if w.gained.Load() != 10 {
				t.Errorf("%s gained %d shards, want 10", w.client.Process(), w.gained.Load())
			}
		}
		terminate(all[2:]...)
		if time.Sleep(time.Second); len(ownersAmong(all)) != 24 {
			t.Errorf("two workers with a capacity of 12 own %v", ownersAmong(all))
		}
	})
}

func TestAStoppingWorkerServesUntilItsSuccessorsHavePrepared(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		all := startLoaded(t, 4*time.Second, 24).start(0, "a", "b", "c")
		all[0].terminate()
		if time.Sleep(3 * time.Second); all[0].held.Load() != 8 {
			t.Errorf("it serves %d of its 8 shards while the others prepare", all[0].held.Load())
		}
		took := terminate(all[0])
		time.Sleep(time.Second)
		if b := all[1]; took > 2*time.Second || b.held.Load() != 12 || b.cold.Load() != 8 {
			t.Errorf("it took another %v; b has %d shards, %d of them unprepared, want 12 and its first 8", took, b.held.Load(), b.cold.Load())
		}
		if took := terminate(all[1:]...); took > time.Second/2 {
			t.Errorf("the last workers waited %v for each other", took)
		}
	})
}

const drainWithin = 20 * time.Second

func TestADrainEndsInTime(t *testing.T) {
	for want, trouble := range map[time.Duration]func(*loaded, *instance){
		drainWithin:     func(*loaded, *instance) {},
		2 * time.Second: func(s *loaded, _ *instance) { s.Cut("worker") },
		time.Second:     func(_ *loaded, w *instance) { time.AfterFunc(time.Second, func() { _ = w.client.Close() }) },
	} {
		virtual.Test(t, func(t *testing.T) {
			s := startLoaded(t, time.Hour, 16)
			w := s.start(0, "a", "b")[0]
			trouble(s, w)
			if took := terminate(w); took < want/2 || took > want {
				t.Errorf("the drain took %v, want up to %v", took, want)
			}
		})
	}
}

func TestShardsStayWithTheirOwnersThroughAnOutage(t *testing.T) {
	for _, cut := range [][]string{{"worker"}, {"node-1", "node-2"}} {
		virtual.Test(t, func(t *testing.T) {
			s := startLoaded(t, 0, 40)
			all := s.start(0, "a", "b", "c", "d")
			before := ownersAmong(all)
			for _, machine := range cut {
				s.Cut(machine)
			}
			time.Sleep(4 * time.Second)
			for _, machine := range cut {
				s.Heal(machine)
			}
			time.Sleep(10 * time.Second)
			if after := ownersAmong(all); !maps.Equal(before, after) || all[0].gained.Load() != 20 {
				t.Errorf("without %v: the owners were %v and are %v; a gained %d, want its 10 twice", cut, before, after, all[0].gained.Load())
			}
		})
	}
}

func TestBalanceDoesNotRewardASlowWorker(t *testing.T) {
	for cost, most := range []int{2, 8} { // without and with AddLoad
		virtual.Test(t, func(t *testing.T) {
			s, ctx := startLoaded(t, 0, 24), t.Context()
			var set *Set
			for i, takes := range []time.Duration{10 * time.Millisecond, 10 * time.Millisecond, 2 * time.Second} {
				name := fmt.Sprint("w", i)
				own, listener := s.open(client.Options{MemberID: name, Process: name, Address: name + ":80"}), s.Listen(name+":80")
				go func() { _ = http.Serve(listener, own.LoadHandler()) }()
				go func() { _ = own.Run(ctx, Callbacks{}) }()
				for _, key := range s.keys {
					go func() {
						for backoff.Sleep(ctx, time.Second/4) {
							_ = own.Do(ctx, key, func(ctx context.Context) error { own.AddLoad(key, uint32(cost)); backoff.Sleep(ctx, takes); return nil })
						}
					}()
				}
				set = own
			}
			c := s.coordinate("first")
			s.balance(c, 25)
			if _, moves := s.balance(c, 10); len(set.client.Held()) > most || moves > 0 {
				t.Errorf("cost %d: the slow worker owns %d shards, want at most %d; %d still moved", cost, len(set.client.Held()), most, moves)
			}
		})
	}
}

func TestShardsWithoutTheCountLabelAreUsedIfComplete(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := startLoaded(t, 0, 2)
		c := s.Member(client.Options{MemberID: "operator"})
		if err := c.Declare(t.Context(), client.Scope{ID: "shard/orders/0000"}, client.Scope{ID: "shard/orders/0001"}); err != nil {
			t.Fatal(err)
		}
		for _, count := range []int{1, 3} {
			if _, err := Open(t.Context(), c, "orders", count); err == nil || !strings.Contains(err.Error(), "not exactly") {
				t.Errorf("a count of %d: %v", count, err)
			}
		}
		if owner, err := s.start(0, "a")[0].Owner(t.Context(), "key"); err != nil || owner.Process != "a" {
			t.Errorf("the owner is %v: %v", owner, err)
		}
	})
}
