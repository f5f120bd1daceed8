package client

import (
	"context"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	coreregistry "github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// endOf waits for the end of a leadership, and returns its kind and reason.
func (r *registry) endOf(t Token) (end string) {
	poll.Within(r.t, within, "the end of the leadership", func() bool {
		r.mu.Lock()
		defer r.mu.Unlock()
		return slices.ContainsFunc(r.g.History().Records(), func(record *core.Record) bool {
			end = core.EventKind(record.Kind).String() + " " + record.Reason
			return record.Fence == t.Fence && core.EventKind(record.Kind).EndsLeadership()
		})
	})
	return end
}

func TestALapseIsNeverRecordedAsAResignation(t *testing.T) {
	t.Parallel()
	const shard, ttl = "shard/s/0", 4 * testTTL
	for then, scope := range map[string]string{"returns": "a", "hangs": "a", "is evicted": "a", "is renewed": shard, "closes": shard} {
		virtual.Run(t, then, func(t *testing.T) {
			r := newRegistry(t, scope)
			r.apply(&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: coreregistry.ProtocolVersion}}})
			n, calls := r.serve(), make(chan call, 8)
			campaign := func(member string) *Client {
				c := newClient(t, member, []*node{n}, func(o *Options) { o.TTL, o.Margin, o.Grace = ttl, ttl*2/5, time.Second })
				go func() {
					_ = c.Run(t.Context(), []Scope{{Kind: core.KindShard}, {Kind: core.KindCustom}}, func(ctx context.Context, token Token) error {
						calls <- call{ctx, token}
						if <-ctx.Done(); then == "hangs" || then == "is evicted" {
							<-t.Context().Done()
						}
						return nil
					})
				}()
				return c
			}
			c := campaign("bob")
			first := next(t, "a call", calls)
			campaign("alice")
			n.change(func() { n.lonely = true })
			next(t, "the lapse", first.ctx.Done())
			switch then {
			case "is evicted":
				r.evict(scope)
			case "closes":
				_ = c.Close()
			case "is renewed":
				n.change(func() { n.lonely = false })
				if again := next(t, "the next call", calls).token; again.Session != first.token.Session || again.Fence <= first.token.Fence {
					t.Errorf("%+v follows %+v, want the same session and a new fence", again, first.token)
				}
			}
			if got := r.endOf(first.token); got != "EXPIRED lease-lapsed" {
				t.Errorf("recorded as %s", got)
			}
		})
	}
}
