package swarm

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	effectHeader = "Effect"
	// routePatience is how long a call without a deadline waits for a leader.
	routePatience = 10 * time.Second
)

var errBadGateway = errors.New("forwarding failed")

// An order is one routed call.
type order struct {
	span
	by       *proc
	via      *proc // the worker that forwards it; nil: the caller routes it
	scope    string
	takes    time.Duration // its handler
	deadline time.Duration // 0: none
	breaks   bool          // its connection does, in place of the handler's answer

	handled bool
	effect  int
}

// call is the main function of the caller. It calls every shard about once a second.
func (s *shardedService) call(p *proc) {
	s.with(p, func(_ *client.Client, set *shards.Set) {
		w, keys, routed := s.w, s.keysOf(set), set.Transport(keyOf, web{p})
		var calls sync.WaitGroup
		defer calls.Wait()
		var busy [mostShards]atomic.Bool
		for n := 0; backoff.Sleep(p.ctx, time.Second/time.Duration(w.shardCount)) && !s.idle.Load(); n++ {
			shard := n % w.shardCount
			c := &order{by: p, scope: set.Scope(shard), takes: time.Duration(costOf(shard)) * time.Millisecond / 2, deadline: oneOf(p.r, 0, w.recovery())}
			if w.has(withSlowCalls) && p.r.IntN(3) == 0 {
				c.takes = upTo(p.r, 3*time.Second)
			}
			c.breaks = w.has(withResets) && p.r.IntN(10) == 0
			if w.has(withForwarding) && p.r.IntN(2) == 0 {
				c.via = oneOf(p.r, append(w.live(func(p *proc) bool { return p.server.Load() != nil }), nil)...)
			}
			if !busy[shard].Swap(w.has(withClosedLoop)) {
				calls.Go(func() {
					defer busy[shard].Store(false)
					c.place(routed, numbered(p.name, n), keys[shard])
				})
			}
			if shard == 0 {
				leaders, _ := set.Table().Leaders()
				w.with(func() { w.judgeView(p, shardPrefix, leaders) })
			}
		}
	})
}

func (c *order) place(through http.RoundTripper, id, key string) {
	w, ctx, host := c.by.w, c.by.ctx, workerID
	if c.deadline > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, c.deadline)
		defer cancel()
	}
	if c.via != nil {
		through, host = web{c.by}, c.via.name
	}
	w.with(func() { c.from, w.orders[id] = w.now(), c })
	number, err := effectOf(through, must(http.NewRequestWithContext(ctx, http.MethodPost, "http://"+host+"/order?key="+key, strings.NewReader(id))))
	w.with(func() {
		if c.to = w.now(); c.by.ctx.Err() == nil && (c.via == nil || c.via.ctx.Err() == nil) {
			w.judgeOrder(c, number, err)
		}
	})
}

func effectOf(through http.RoundTripper, r *http.Request) (int, error) {
	answer, err := through.RoundTrip(r)
	if err != nil {
		return 0, err
	}
	defer answer.Body.Close()
	switch answer.StatusCode {
	case http.StatusOK:
		return strconv.Atoi(answer.Header.Get(effectHeader))
	case http.StatusServiceUnavailable:
		return 0, route.ErrCordoned
	case http.StatusBadGateway:
		return 0, fmt.Errorf("%w: %s", errBadGateway, must(io.ReadAll(answer.Body)))
	}
	return 0, errors.New(answer.Status)
}

// handles records that a handler has begun. mu is held.
func (h *history) handles(c *order) {
	if c.handled {
		h.breach(ruleOneEffect, c.scope, "the call of %.3f is handled again", c.from.Seconds())
	}
	c.handled = true
}

// judgeOrder compares the answer to a call with its effect. mu is held.
func (h *history) judgeOrder(c *order, number int, err error) {
	took, is := c.to-c.from, func(target error) bool { return errors.Is(err, target) }
	var isTrue bool
	switch {
	case err == nil:
		isTrue = c.handled && number == c.effect
	case is(route.ErrCordoned):
		isTrue = !c.handled
	case is(context.DeadlineExceeded):
		isTrue = took == c.deadline || c.deadline == 0 && took >= routePatience && !c.handled
	default:
		isTrue = is(route.ErrReplaced) || is(errReset) || is(errBadGateway)
	}
	for broken, is := range map[rule]bool{
		ruleTrue:     !isTrue,
		ruleCordoned: h.parked(c.scope, c.from) && (!is(route.ErrCordoned) || took > time.Second),
		ruleRouted:   err != nil && !(c.breaks && c.handled) && h.calm(c.span) || h.missesOwner(c),
	} {
		if is {
			h.breach(broken, c.scope, "a call %v (forwarded by %v, handled: %t) got effect %d and the error: %v", c.span, c.via, c.handled, number, err)
		}
	}
}

// missesOwner reports whether a call kept waiting, perhaps for a former owner, while a healthy one served the shard.
func (h *history) missesOwner(c *order) bool {
	return slices.ContainsFunc(h.tenures[c.scope], func(t *tenure) bool {
		both := span{max(c.from, t.opened), min(c.to, t.told)}
		return both.to-both.from > c.takes+3*time.Second &&
			!h.troubled(both, func(f *trouble) bool { return f.of == nil || f.of == c.by || f.of == c.via || f.of == t.by })
	})
}
