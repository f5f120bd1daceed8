package host

import (
	"context"
	"errors"
	"iter"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/stream"
)

// Snapshot returns the tokens of all current leaders, sorted by scope, and the revision of this node's
// copy of the registry from which it read them.
func (h *Host) Snapshot() (revision uint64, tokens []core.Token) {
	var all *registry.Listing
	h.View(func(g *registry.Registry, _ replica.Status) { revision, all = g.Revision(), g.List() })
	tokens = all.Tokens()
	for i := range tokens {
		tokens[i].ExpiresAtWall = h.ExpiresAt(tokens[i].Session)
	}
	return revision, tokens
}

// Token returns the token of a scope's leader according to this node's copy of the registry, which may be
// stale. To decide whether this process may act, use [Host.Holds].
func (h *Host) Token(scope string) (t core.Token, led bool) {
	h.View(func(g *registry.Registry, _ replica.Status) {
		if t, led = g.Token(scope); led {
			t.ExpiresAtWall = h.expiresAt(t.Session)
		}
	})
	return t, led
}

// CheckCursor restarts a subscription from a snapshot if its cursor is ahead of the whole cluster. Such a
// cursor comes from a different history, and the subscription would otherwise wait forever. If the cluster
// does not answer before ctx ends, the subscription is left unchanged.
func (h *Host) CheckCursor(ctx context.Context, sub *registry.Subscription) {
	ahead := func() (is bool) {
		h.View(func(g *registry.Registry, _ replica.Status) { is = sub.Ahead(g) })
		return is
	}
	if ahead() && h.ReadBarrier(ctx) == nil && ahead() {
		sub.Resync()
	}
}

// Subscribe yields the events after the cursor resume, until ctx ends or the host stops. If resume is nil,
// the stream begins with a snapshot. A consumer that falls behind the retained history gets an OBSERVED
// item with [core.ReasonResync], and then a new snapshot.
//
// Nothing is yielded until this node is ready. If the node is not ready for five to ten seconds, the
// stream ends with [core.CodeUnavailable], because the leaders that it reported may have changed.
// Subscribe again with the last cursor.
func (h *Host) Subscribe(ctx context.Context, filter registry.Filter, resume *core.Cursor) iter.Seq2[registry.StreamItem, error] {
	return func(yield func(registry.StreamItem, error) bool) {
		sub := registry.NewSubscription(filter, resume)
		err := stream.Tell(ctx, h, h.done, sub, stream.DefaultHeartbeat, func(items []registry.StreamItem) error {
			for _, item := range items {
				if ctx.Err() != nil || !yield(item, nil) {
					return context.Canceled
				}
			}
			return nil
		})
		if err != nil && !errors.Is(err, context.Canceled) {
			yield(registry.StreamItem{}, err)
		}
	}
}
