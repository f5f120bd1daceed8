package client

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/omnirelay/leadership/core"
	coreregistry "github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// Whoever declares while another declaration is under way shares the next request. One that is
// refused does not spoil the others, and a node that is gone is passed over.
func TestDeclarationsShareRequests(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const first, more, room = 200, 20, 10
		r := newRegistry(t, "known")
		r.g.Limit(core.MaxViewBytes, coreregistry.Limits{Scopes: 1 + first + room, Sessions: 1})
		gone, n := r.serve(), r.serve()
		gone.stop()
		c := newClient(t, "m", []*node{gone, n})
		declare := func(prefix string, callers int) (refused int64) {
			var all sync.WaitGroup
			var count atomic.Int64
			for i := range callers {
				all.Go(func() {
					if c.Declare(t.Context(), Scope{ID: "known"}, Scope{ID: fmt.Sprint(prefix, i), Kind: "job"}) != nil {
						count.Add(1)
					}
				})
			}
			all.Wait()
			return count.Load()
		}
		if refused := declare("first/", first); refused != 0 {
			t.Errorf("%d were refused", refused)
		}
		if calls := n.calls(); calls > first/2 {
			t.Errorf("%d requests for %d calls", calls, first)
		}
		if refused := declare("more/", more); refused != more-room {
			t.Errorf("%d were refused, want %d", refused, more-room)
		}
	})
}

func TestAbandonedDeclarationsAreForgotten(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		c := newClient(t, "m", []*node{newRegistry(t, "known").serve()})
		c.mu.Lock()
		c.declarer.declaring = true // as while an earlier request waits for a node that can serve
		c.mu.Unlock()
		over, end := context.WithCancel(t.Context())
		end()
		if err := c.Declare(over, Scope{ID: "new"}); !errors.Is(err, context.Canceled) {
			t.Errorf("%v, want that it was given up", err)
		}
		if n := len(c.declarer.declarations); n > 0 {
			t.Errorf("%d declarations wait for nobody", n)
		}
	})
}

func TestALongListIsCheckedAndDeclaredWhole(t *testing.T) {
	t.Parallel()
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "known")
		c := newClient(t, "m", []*node{r.serve()})
		var scopes []Scope
		for i := range 2500 {
			scopes = append(scopes, Scope{ID: fmt.Sprint("s", i)})
		}
		declared := func(id string) bool {
			r.mu.Lock()
			defer r.mu.Unlock()
			_, found := r.g.Scope(id)
			return found
		}
		for _, last := range []Scope{{ID: "a b"}, scopes[0], {ID: "shard/a/0", Kind: "job"}} {
			if err := c.Declare(t.Context(), append(scopes, last)...); Reason(err) != "invalid" || declared("s0") {
				t.Errorf("%v: %v; the first scope is declared: %t", last, err, declared("s0"))
			}
		}
		if err := c.Declare(t.Context(), scopes...); err != nil || !declared("s0") || !declared("s2499") {
			t.Errorf("the list is not declared: %v", err)
		}
	})
}
