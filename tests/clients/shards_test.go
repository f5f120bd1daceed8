//go:build setup

package clients_test

import (
	"context"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestWorkersInAllLanguagesShareASet(t *testing.T) {
	for name, c := range map[string]struct{ direct, byHand bool }{
		"declared by workers": {}, "declared by hand": {byHand: true}, "declared by hand in direct mode": {direct: true, byHand: true},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t, c.direct)
			if c.byHand {
				f.declareByHand(16)
			}
			set, err := shards.Open(t.Context(), f.caller, "orders", 16)
			must(t, err)
			var workers []shardWorker
			for _, language := range shardLanguages {
				workers = append(workers, f.start(language, "16"))
			}
			f.awaitDivided(set, workers...)
			for _, w := range workers {
				f.wantMisroutedCallRefused(set, w)
			}
			f.replaceDuringCalls(set, workers)
			if c.byHand {
				f.declareByHand(32)
			}
			for _, language := range shardLanguages {
				w := f.start(language, "32")
				if w.awaitExit(1); !strings.Contains(w.said(), "16 shards, not") {
					t.Errorf("%s does not say why it was refused:\n%s", w.id, w.said())
				}
			}
			f.wantCommandsToFind(set, f.keys[1])
		})
	}
}

func TestWorkersFromTheManualOf10KeepWorking(t *testing.T) {
	f := newFleet(t, false)
	f.declareByHand(64)
	set, err := shards.Open(t.Context(), f.caller, "orders", 64)
	must(t, err)
	workers := []shardWorker{f.start("python3", "recipe"), f.start("node", "recipe")}
	f.awaitDivided(set, workers...)
	for _, language := range shardLanguages {
		workers = append(workers, f.start(language, "64"))
	}
	f.awaitDivided(set, workers...)
}

// wantMisroutedCallRefused calls a worker as a router would that takes it for the owner of another worker's key.
func (f *fleet) wantMisroutedCallRefused(set *shards.Set, w shardWorker) {
	harness.Await(f.t, within, "421 from "+w.id, func() error { // a shard may be moving to it
		for _, key := range f.keys {
			if owner, err := set.Owner(f.t.Context(), key); err == nil && owner.Address != w.address() {
				header := http.Header{}
				header.Set(route.ScopeHeader, owner.Scope)
				header.Set(route.FenceHeader, strconv.FormatInt(int64(owner.FenceToken), 10))
				if status, text, err := post(http.DefaultTransport, w.address(), key, header); status != http.StatusMisdirectedRequest {
					return fmt.Errorf("it answers %d %s: %w", status, text, err)
				}
				return nil
			}
		}
		return fmt.Errorf("%s owns every key", w.id)
	})
}

// replaceDuringCalls replaces each worker in turn. Every routed call must succeed, and each language must answer some.
func (f *fleet) replaceDuringCalls(set *shards.Set, workers []shardWorker) {
	ctx, stop := context.WithCancel(f.t.Context())
	routed, answers := set.Transport(func(r *http.Request) string { return r.URL.Path }, nil), map[string]int{}
	var calls sync.WaitGroup
	var returned atomic.Int64
	calls.Go(func() {
		for n := 0; n < len(f.keys) || ctx.Err() == nil; n++ {
			status, text, err := post(routed, "orders", f.keys[n%len(f.keys)], http.Header{})
			returned.Add(1)
			if answers[text]++; status != http.StatusOK {
				f.t.Errorf("call %d has failed: %d %s: %v", n, status, text, err)
				return
			}
		}
	})
	defer calls.Wait()
	defer stop()
	for i, old := range workers {
		workers[i] = f.start(old.language, "16")
		f.awaitDivided(set, append([]shardWorker{old}, workers...)...)
		old.Signal(syscall.SIGTERM)
		old.awaitText("drained\n")
		f.awaitDivided(set, workers...)
		earlier := returned.Load() // the call that is under way may still have the old route
		harness.Await(f.t, within, "the end of a call", func() error {
			if returned.Load() == earlier && !f.t.Failed() {
				return fmt.Errorf("call %d has not returned", earlier)
			}
			return nil
		})
		must(f.t, old.input.Close())
		old.awaitExit(0)
	}
	stop()
	if calls.Wait(); len(answers) != len(shardLanguages) {
		f.t.Errorf("the answers came from %v, want all of %v", answers, shardLanguages)
	}
	f.t.Logf("calls by language: %v", answers)
}

func (f *fleet) wantCommandsToFind(set *shards.Set, key string) {
	harness.Await(f.t, within, "omnirelay naming the owner of "+key, func() error {
		owner, err := set.Owner(f.t.Context(), key)
		for _, command := range []string{"owner", "explain"} {
			said := f.omnirelay("mesh", "leaders", command, "--set", "orders", "--key", key)
			if err != nil || !strings.Contains(said, owner.Scope) || !strings.Contains(said, owner.Process) {
				return fmt.Errorf("%s does not name %s and %s: %w\n%s", command, owner.Scope, owner.Process, err, said)
			}
		}
		return nil
	})
}
