package copies

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

// lasting draws the length of a fault, which ends before the quiet part.
func (w *World) lasting(most time.Duration) time.Duration {
	return min(between(w.rng, 0, most), w.left())
}

func (w *World) killCopy() {
	w.withAny(w.copies, w.kill)
	w.After(w.lasting(4*sec), w.rescale)
}

func (w *World) kill(c *appCopy) {
	w.probe(ProbeKill)
	c.Kill()
	if c.member != nil && chance(w.rng, w.mix.witnessed) {
		w.startCall(nil, &store.Call{Timeout: exitWithin, Renew: &store.Renew{Exit: c.Name}}, func(r *store.Reply) {
			if r.Status == store.OK {
				c.seen.witnessedAt = w.Now
			}
		})
	}
}

// abandonTurn leaves the request of a copy that asked for a turn of 40 ms and then died. Random kills hardly ever hit that moment.
func (w *World) abandonTurn() {
	w.withAny(w.copies, func(c *appCopy) {
		request := store.Cell{Name: "t-1", Value: fmt.Appendf(nil, "1 0 0 %d %d", 40*ms, c.Wall())}
		w.startCall(nil, &store.Call{Timeout: exitWithin, Renew: &store.Renew{Hints: []store.Cell{request}}}, func(*store.Reply) {})
	})
}

func (w *World) pauseCopy() {
	w.withAny(w.copies, func(c *appCopy) {
		if c.Paused {
			return
		}
		d := min(pick(w.rng, c.ttl/2, between(w.rng, c.ttl/2, c.ttl*5/4), between(w.rng, 0, 4*c.ttl)), w.left())
		w.tracef("%s is paused for %v", c.Name, d)
		c.pausedTo = w.Now + int64(d)
		w.notePause(c, d)
		c.Pause(d)
	})
}

// stallCopy stops a copy now and then in the middle of a turn.
func (w *World) stallCopy() {
	w.withAny(w.copies, func(c *appCopy) {
		d := w.lasting(3 * sec)
		w.tracef("%s stalls now and then for %v", c.Name, d)
		c.StallOneIn, c.StallMax = pick(w.rng, 10, 50), pick(w.rng, c.ttl/10, c.ttl)
		w.hurt(c, w.Now+int64(d+c.StallMax))
		w.After(d, func() { c.StallOneIn = 0 })
	})
}

func (w *World) spoilLink() {
	w.withAny(w.copies, func(c *appCopy) { c.weather = w.drawWeather(c.Name) })
}

func (w *World) spoilNetwork() { w.weather = w.drawWeather("every copy") }

func (w *World) drawWeather(who string) weather {
	all := []mishap{slowRequest, slowAnswer, lostRequest, lostAnswer, cutBefore, cutAfter, repeated}
	ttl := pick(w.rng, w.mix.ttls...)
	d := w.lasting(4 * ttl)
	bad := weather{
		until: w.Now + int64(d), percent: pick(w.rng, 10, 30, 100), delay: pick(w.rng, ttl/10, ttl/2, 2*ttl),
		mishaps: pick(w.rng, all, all[:2], []mishap{pick(w.rng, all...)}),
	}
	w.tracef("%d%% of the round trips of %s go wrong for %v", bad.percent, who, d)
	return bad
}
