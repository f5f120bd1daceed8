package leadershiptest

import (
	"context"
	"errors"
	"math/rand/v2"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

func (w *world) startLockers(r *rand.Rand) {
	if !w.has(withLocks) {
		return
	}
	for n := range 2 {
		w.startDaemon(r, upTo(r, time.Second), "billing", numbered("teller", n), (*proc).takeLocks)
	}
}

// takeLocks is the main function of a service that serves bursts of requests, each under a short lock.
func (p *proc) takeLocks() {
	c := p.open()
	if c == nil {
		return
	}
	defer c.Close()
	for ; p.ctx.Err() == nil && p.w.now() < storm; pause(p.ctx, upTo(p.r, 10*time.Second)) {
		var requests sync.WaitGroup
		for range 5 {
			scope := client.Scope{ID: numbered("billing/account", p.r.IntN(3)), NoWait: p.r.IntN(4) == 0}
			takes, result := upTo(p.r, time.Second/2), oneOf(p.r, nil, errWork)
			requests.Go(func() { p.lock(c, scope, takes, result) })
		}
		requests.Wait()
	}
	<-p.ctx.Done()
}

func (p *proc) lock(c *client.Client, scope client.Scope, takes time.Duration, result error) {
	w, calls := p.w, 0
	err := c.Lock(p.ctx, scope, func(ctx context.Context, token client.Token) error {
		w.with(func() { w.changes++ })
		t := p.enter(ctx, token)
		defer t.leave()
		calls++
		t.work(takes)
		return result
	})
	excused := err != nil && (p.ctx.Err() != nil || scope.NoWait && errors.Is(err, client.ErrBusy))
	if right := calls == 1 && errors.Is(err, result) || calls == 0 && excused; !right {
		w.with(func() {
			w.breach(ruleExits, scope.ID, "the Lock of %s has made %d calls, and returned: %v", p, calls, err)
		})
	}
}
