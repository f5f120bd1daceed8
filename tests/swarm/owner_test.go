package swarm

import (
	"context"
	"errors"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// A stage says which code of a shard's owner may run.
type stage string

const (
	notAShard stage = ""
	opening   stage = "in Gained"
	serving   stage = "between Gained and Lost"
	closing   stage = "in Lost"
)

// An owner is the application's code in a worker: callbacks and handlers that take time and have effects.
type owner struct {
	*proc
	set    *shards.Set
	linger time.Duration
	owned  [mostShards]atomic.Pointer[tenure]
}

func (o *owner) callbacks() shards.Callbacks { return shards.Callbacks{Gained: o.gained, Lost: o.lost} }

func (o *owner) gained(ctx context.Context, shard int, token client.Token) error {
	w, t, r := o.w, o.enter(ctx, token), o.choices(token.Fence)
	w.with(func() { w.opens(t) })
	o.owned[shard].Store(t)
	takes := upTo(r, oneOf(r, time.Second/10, time.Second/4, time.Second*3/2))
	if o.member == brokenID {
		takes = time.Second
	}
	if t.work(takes); o.member == brokenID || w.has(withEvictions) && r.IntN(8) == 0 {
		o.owned[shard].Store(nil)
		t.leave()
		return errWork
	}
	w.with(func() { t.stage, t.opened = serving, w.now() })
	return nil
}

// opens records that Gained begins. mu is held.
func (h *history) opens(t *tenure) {
	t.stage = opening
	p := t.by
	p.peak = max(p.peak, len(slices.DeleteFunc(h.openShards(), func(t *tenure) bool { return t.by != p })))
	if p.capacity > 0 && p.peak > p.capacity {
		h.breach(ruleCapacity, p.name, "it has %d shards and a capacity of %d", p.peak, p.capacity)
	}
}

func (o *owner) lost(ctx context.Context, shard int, token client.Token) {
	t := o.inStage(shard, token, "Lost", func(t *tenure) {
		if t.stage = closing; t.handlers > 0 || ctx.Err() != nil {
			o.w.breach(ruleStages, t.scope, "%s runs Lost beside %d handlers, with the context's error %v", o, t.handlers, ctx.Err())
		}
	})
	if t != nil {
		t.windDown(o.choices(token.Fence))
		o.owned[shard].Store(nil)
		t.leave()
	}
}

// inStage calls f with mu held and returns the tenure, if the shard is served under the token.
func (o *owner) inStage(shard int, token client.Token, what string, f func(*tenure)) (found *tenure) {
	o.w.with(func() {
		switch t := o.owned[shard].Load(); {
		case t == nil || t.fence != token.Fence:
			o.w.breach(ruleStages, shardScope(shard), "%s runs %s under fence %d without owning the shard", o, what, token.Fence)
		case t.stage != serving:
			o.w.breach(ruleStages, t.scope, "%s runs %s while it is %s", o, what, t.stage)
		default:
			found = t
			f(t)
		}
	})
	return found
}

// handle is the work of one admitted call. Its first effect relies on the gate alone, and it returns that effect's number.
func (o *owner) handle(ctx context.Context, shard int, takes time.Duration) (number int) {
	w := o.w
	token, _ := client.TokenOf(ctx)
	t := o.inStage(shard, token, "a handler", func(t *tenure) {
		if t.handlers++; w.now() > t.told {
			w.breach(ruleStages, t.scope, "%s admits a call %v after it was told to stop", o, w.now()-t.told)
		}
	})
	if t == nil {
		return 0
	}
	number = t.write()
	pause(ctx, takes)
	w.with(func() { o.judgeLinger(t, context.Cause(ctx)) })
	if time.Sleep(takes / 50); client.Leading(ctx) == nil {
		t.write()
	}
	w.with(func() { t.handlers-- })
	return number
}

// judgeLinger checks a handler that has finished, or whose context has just ended with a cause. mu is held.
func (o *owner) judgeLinger(t *tenure, cause error) {
	w, allowed := o.w, o.linger
	if why := context.Cause(t.ctx); errors.Is(why, client.ErrLeaseLapsed) || errors.Is(why, client.ErrTaken) {
		allowed = 0
	}
	had := max(w.now()-t.told, 0)
	if had > allowed || had < allowed && cause != nil && !errors.Is(cause, errHungUp) && w.calm(span{w.now(), w.now()}) {
		w.breach(ruleLinger, t.scope, "a handler of %s had %v instead of %v, and was told: %v", o, had, allowed, cause)
	}
}

type meantFence struct{}

// keepMeantFence saves the fence that a call names in its context, because Set.Handler hides that header of a forwarded call.
func keepMeantFence(next http.Handler) http.Handler {
	return http.HandlerFunc(func(answer http.ResponseWriter, r *http.Request) {
		next.ServeHTTP(answer, r.WithContext(context.WithValue(r.Context(), meantFence{}, r.Header.Get(route.FenceHeader))))
	})
}

// ServeHTTP takes the order that the body names, and answers with the number of its effect.
func (o *owner) ServeHTTP(answer http.ResponseWriter, r *http.Request) {
	w, shard := o.w, o.set.Of(keyOf(r))
	token, _ := client.TokenOf(r.Context())
	body, meant := string(must(io.ReadAll(r.Body))), r.Context().Value(meantFence{}).(string)
	var c *order
	w.with(func() {
		if c = w.orders[body]; c == nil || meant != "" && meant != strconv.FormatUint(token.Fence, 10) {
			w.breach(ruleOneEffect, token.Scope, "under fence %d, %s gets the body %q for fence %q", token.Fence, o, body, meant)
		} else {
			w.handles(c)
		}
	})
	if c != nil {
		if !w.has(withBusyTime) {
			o.set.AddLoad(keyOf(r), uint32(costOf(shard)))
		}
		takes := c.takes
		if o.slow.Load() {
			takes += 2 * time.Second
		}
		number := o.handle(r.Context(), shard, takes)
		w.with(func() { c.effect = number })
		answer.Header().Set(effectHeader, strconv.Itoa(number))
	}
}

// runTimers does work for one shard after another with Set.Do, which must run it exactly where the shard is served.
func (o *owner) runTimers(keys []string) {
	for shard := 0; backoff.Sleep(o.ctx, time.Second/3); shard = (shard + 1) % len(keys) {
		err := o.set.Do(context.Background(), keys[shard], func(ctx context.Context) error {
			o.handle(ctx, shard, time.Millisecond)
			return nil
		})
		o.w.with(func() {
			if t := o.owned[shard].Load(); err != nil && t != nil && t.opened < o.w.now() && t.ctx.Err() == nil {
				o.w.breach(ruleRouted, t.scope, "%s serves the shard, and Do returns: %v", o, err)
			}
		})
	}
}
