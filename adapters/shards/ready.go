package shards

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/adapters/client"
)

// ReadyHandler answers a readiness probe, so that a release that cannot open shards stops its own rollout. Serve it outside
// [Set.Handler]. It does not authenticate callers, and makes no call to the registry.
//
// It answers 503 with the reason until [Set.Run] campaigns. Then, until a shard has opened, it answers 503 while
// [Callbacks.Gained] or [client.Options.Prepare] runs for a shard of the set, or if the last such call has failed or timed out. A
// call that a handover, a shutdown or a lost lease has cancelled does not count. Once a shard has opened, it always answers 200.
// Until then, the client's other running sets count in the same way, because their failures can keep this set's shards away.
//
// A worker that has been given no shard is ready, so the rollout must allow time for a first one, as with Kubernetes'
// minReadySeconds.
func (s *Set) ReadyHandler() http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if why := s.obstacle(); why != "" {
			http.Error(w, fmt.Sprintf("no shard of %s has opened: %s", s.name, why), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ready")
	})
}

// obstacle returns why the worker is not ready, or "".
func (s *Set) obstacle() string {
	why, opened := s.ready.state()
	if opened {
		return ""
	}
	sets := campaigns.of(s.client)
	if !slices.Contains(sets, s) || s.client.Stats().Renewals == 0 {
		return "the worker is not campaigning"
	}
	for _, other := range sets {
		if why == "" {
			why, _ = other.ready.state()
		}
	}
	return why
}

var campaigns = campaignTable{sets: map[*client.Client][]*Set{}}

// campaignTable lists the sets of each client, once for each running call of [Set.Run].
type campaignTable struct {
	mu   sync.Mutex
	sets map[*client.Client][]*Set
}

func (t *campaignTable) add(s *Set) (remove func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.sets[s.client] = append(t.sets[s.client], s)
	return func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		i := slices.Index(t.sets[s.client], s)
		if t.sets[s.client] = slices.Delete(t.sets[s.client], i, i+1); len(t.sets[s.client]) == 0 {
			delete(t.sets, s.client)
		}
	}
}

func (t *campaignTable) of(c *client.Client) []*Set {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Clone(t.sets[c])
}

// readiness follows the loads of a set until one has opened a shard.
type readiness struct {
	mu      sync.Mutex
	loads   int    // running calls of Gained and Prepare
	failure string // of the last call that was not cancelled
	opened  bool
}

func (r *readiness) update(f func()) {
	r.mu.Lock()
	defer r.mu.Unlock()
	f()
}

// state returns what the loads say against the worker, or "", and whether a shard has opened.
func (r *readiness) state() (obstacle string, opened bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.opened:
		return "", true
	case r.failure == "" && r.loads > 0:
		return "Gained or Prepare is still running", false
	}
	return r.failure, false
}

// outcome is how the load of a shard has ended.
type outcome int

const (
	loadCancelled outcome = iota // it says nothing about the worker
	loadFailed
	loadSucceeded
)

// load notes the start of a callback, and returns the function that notes its end.
func (r *readiness) load(callback, scope string) func(outcome) {
	r.update(func() { r.loads++ })
	return func(how outcome) {
		r.update(func() {
			switch r.loads--; how {
			case loadSucceeded:
				r.failure, r.opened = "", r.opened || callback == "Gained"
			case loadFailed:
				r.failure = fmt.Sprintf("%s failed or timed out for %s; see the worker's log", callback, scope)
			case loadCancelled:
			}
		})
	}
}

// onPrepare is a [client.Scope.OnPrepare].
func (s *Set) onPrepare(t client.Token) func(error) {
	if _, ok := s.shardOf(t); !ok {
		return func(error) {}
	}
	ended := s.ready.load("Prepare", t.Scope)
	return func(err error) {
		switch {
		case err == nil:
			ended(loadSucceeded)
		case errors.Is(err, client.ErrClosed), errors.Is(err, client.ErrLeaseLapsed):
			ended(loadCancelled)
		default:
			ended(loadFailed)
		}
	}
}

// gain calls Gained. If ctx has ended by then, only its cause counts for readiness, because a Gained that hangs may return nil.
func (s *Set) gain(ctx context.Context, on Callbacks, shard int, t client.Token) (err error) {
	how, ended := loadFailed, s.ready.load("Gained", t.Scope)
	defer func() { ended(how) }()
	if on.Gained != nil {
		s.opening[shard].Store(true)
		err = on.Gained(ctx, shard, t)
		s.opening[shard].Store(err != nil)
	}
	if ctx.Err() == nil && err == nil {
		how = loadSucceeded
	} else if cause := context.Cause(ctx); cause != nil && !errors.Is(cause, client.ErrOpenTimeout) && !errors.Is(cause, client.ErrNoProgress) {
		how = loadCancelled
	}
	return err
}
