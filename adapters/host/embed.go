package host

import (
	"context"
	"errors"
	"iter"

	"github.com/omnirelay/leadership/adapters/stream"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Snapshot returns the tokens of all led scopes, sorted by scope, at one revision
// of the local copy.
func (h *Host) Snapshot() (revision uint64, tokens []core.Token) {
	var all *registry.Listing
	h.View(func(g *registry.Registry, _ replica.Status) { revision, all = g.Revision(), g.List() })
	tokens = all.Tokens()
	for i := range tokens {
		tokens[i].ExpiresAtWall = h.ExpiresAt(tokens[i].Session)
	}
	return revision, tokens
}

// Token returns the token of the scope's leader by the local copy.
func (h *Host) Token(scope string) (t core.Token, led bool) {
	h.View(func(g *registry.Registry, _ replica.Status) {
		if t, led = g.Token(scope); led {
			t.ExpiresAtWall = h.expiresAt(t.Session)
		}
	})
	return t, led
}

// CheckCursor starts a stream over when its reader's cursor lies ahead of all that was
// ever acknowledged: it is of another history, and waiting would be silence. It asks
// the quorum, no longer than ctx allows; without an answer the stream waits.
func (h *Host) CheckCursor(ctx context.Context, sub *registry.Subscription) {
	ahead := func() (is bool) {
		h.View(func(g *registry.Registry, _ replica.Status) { is = sub.Ahead(g) })
		return is
	}
	if ahead() && h.ReadBarrier(ctx) == nil && ahead() {
		sub.Resync()
	}
}

// Subscribe yields the event stream from the cursor on, or, when it is nil, from
// a snapshot, until ctx or the host ends. A consumer that is too slow for the
// retained history meets an OBSERVED item with core.ReasonResync.
//
// Nothing is yielded before this node can vouch for its copy. When it cannot for five to ten seconds, the stream
// ends with an error of core.CodeUnavailable: what it told may have changed. Subscribe again with the last cursor.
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
