//go:build setup

package swarm

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/wallclock"
)

const cronPeriod = time.Minute

var cronJob = subject{"scope", "job/report"}

// A cron is a process that runs a periodic job and takes a lock. Both scopes are idle most of the time.
type cron struct {
	stopped, failing atomic.Bool
	successes        atomic.Int64
	clock            *wallclock.Stepped
}

func (d *drill) startCron(r *rand.Rand) *cron {
	p := d.newMember(r, "cron", "cron")
	k := &cron{clock: p.clock.Stepped}
	d.startMember(p, func(c *client.Client) error {
		for ; p.ctx.Err() == nil; pause(p.ctx, time.Until(time.Now().Truncate(cronPeriod).Add(cronPeriod+7*time.Second))) {
			if k.stopped.Load() {
				continue
			}
			ran, err := c.OncePer(p.ctx, client.Scope{ID: cronJob.name}, cronPeriod, func(context.Context, client.Token) error {
				if time.Sleep(within(p.r, time.Second, 12*time.Second)); k.failing.Load() {
					return errWork
				}
				return nil
			})
			if ran && err == nil {
				k.successes.Add(1)
			}
			// Work that fails under a lock is its caller's business, and no outage.
			_ = c.Lock(p.ctx, client.Scope{ID: numbered("account/a", p.r.IntN(9))}, func(context.Context, client.Token) error { return oneOf(p.r, nil, errWork) })
		}
		return nil
	})
	return k
}

// awaitSuccess waits for the next successful run.
func (d *drill) awaitSuccess() {
	for before, from := d.cron.successes.Load(), d.now(); d.cron.successes.Load() == before; time.Sleep(time.Second) {
		if d.now() > from+30*time.Minute {
			d.with(func() { d.breach(ruleLed, cronJob.name, "it does not run again") })
			return
		}
	}
}
