package copies

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// This file starts and stops copies, and passes requests to them.

// crowdSize is the number of copies that direct mode promises to support.
const crowdSize = 50

func (w *World) services() []*appCopy {
	return slices.DeleteFunc(slices.Clone(w.copies), func(c *appCopy) bool { return c.role != service || c.leaving })
}

// withAny calls f with one of the copies, if there is any.
func (w *World) withAny(copies []*appCopy, f func(*appCopy)) {
	if len(copies) > 0 {
		f(pick(w.rng, copies...))
	}
}

func (w *World) scaleTo(n int) {
	w.wanted = n
	for len(w.services()) > n {
		w.withAny(w.services(), (*appCopy).leave)
	}
	for range n - len(w.services()) {
		w.startCopy(service, (*appCopy).campaign)
	}
}

func (w *World) rescale() { w.scaleTo(w.wanted) }

func (w *World) autoscale() { w.scaleTo(pick(w.rng, 0, 1, 2, 3, 4, 7)) }

func (w *World) crowd() {
	w.scaleTo(crowdSize)
	w.After(min(6*sec, w.left()), w.autoscale)
}

func (w *World) replaceService() {
	w.withAny(w.services(), (*appCopy).leave)
	w.rescale()
}

// startJobs starts up to three copies that stay only for a few seconds.
func (w *World) startJobs() {
	for range 1 + w.rng.IntN(3) {
		w.startCopy(job, func(c *appCopy) {
			c.campaign()
			c.after(between(c.Rand, sec, w.mix.longestTTL()+2*sec), c.leave)
		})
	}
}

// Request sends an operator's command through a service, or through a tool that is started for it. The command may be lost.
func (w *World) Request(command *logpb.Command, then func(*core.Result)) {
	send := func(c *appCopy) {
		c.request(command, func(r *core.Result) {
			w.checkAnswer(c, r)
			then(r)
			if c.role == tool {
				c.leave()
			}
		})
	}
	if w.left() == 0 || w.Now < w.nextToolAt {
		w.withAny(w.services(), func(c *appCopy) { c.after(0, func() { send(c) }) })
		return
	}
	w.nextToolAt = w.Now + int64(between(w.rng, 0, 4*sec)) // each start reads the whole registry, which is slow
	w.startCopy(tool, func(c *appCopy) {
		c.after(6*sec, c.leave)
		c.onReady = func() { send(c) }
	})
}

func (w *World) read() {
	w.withAny(w.copies, func(c *appCopy) {
		newest, askedAt := w.primary.end, w.Now
		c.answers = append(c.answers, func(*core.Result) { w.checkRead(c, newest, askedAt) })
		c.receive(log.Input{Read: &log.ReadInput{Tag: uint64(len(c.answers))}})
	})
}

// upgrader is the actor of an upgrade.
const upgrader = "upgrader"

// upgrade first makes new copies run the next release, and then raises the protocol, which stops the old ones.
func (w *World) upgrade() {
	if w.mix.old || w.primary.end.outdated() {
		return
	}
	if w.mix.newer < 100 {
		w.mix.newer = pick(w.rng, 100, 100, 50)
		return
	}
	w.withAny(slices.DeleteFunc(w.services(), func(c *appCopy) bool { return c.version < transition.NextProtocol }), func(c *appCopy) {
		c.after(0, func() {
			c.request(&logpb.Command{
				RequestId: fmt.Sprint("upgrade-", w.Now), Actor: upgrader, Base: c.replica.Registry().Revision(),
				Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: transition.NextProtocol}},
			}, func(*core.Result) {})
		})
	})
}

// sendUnsupported sends a command that needs nodes, or opens a session with too long a TTL.
func (w *World) sendUnsupported() {
	w.withAny(w.copies, func(c *appCopy) {
		command := pick(w.rng,
			&logpb.Command{Kind: &logpb.Command_MoveRegistrar{MoveRegistrar: &logpb.MoveRegistrar{}}},
			&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: c.Name, TtlNs: int64(core.MaxJobTTL + 1)}}})
		command.RequestId = fmt.Sprint("unsupported-", w.Now)
		c.after(0, func() {
			command.Base = c.replica.Registry().Revision()
			c.request(command, func(r *core.Result) {
				if r.Revision != 0 {
					w.failf(check.RefusalProperty, "", "%s appended the unsupported command {%v}", c.Name, command)
				}
			})
		})
	})
}
