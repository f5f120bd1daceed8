package copies

import (
	"slices"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// Some runs begin with old programs, which write a log with sessions and leaders. Then this release is deployed, after the old
// copies have stopped or while they still run, and faults strike its first copies.

const (
	probeRaised       = "registry raised"
	probeRaiseWaits   = "raise waits for an old copy"
	probeRaiseStruck  = "first start disturbed"
	probeRaisedBeside = "raised beside the session of an old copy"
)

func (c *appCopy) old() bool { return c.version < registry.OldestServed }

func (e *entry) outdated() bool { return e != nil && e.state.RulesVersion < registry.OldestServed }

func (w *World) oldCopies() []*appCopy {
	return slices.DeleteFunc(slices.Clone(w.copies), func(c *appCopy) bool { return !c.old() })
}

// drawFirstStart plans the replacement of the old programs, if the run begins with them. The last stops before the quiet part.
func (w *World) drawFirstStart() {
	if !w.mix.old {
		return
	}
	rng := w.Source("first start")
	deployAt := between(rng, w.left()/10, w.left()/2)
	overlap := pick(rng, 0, between(rng, 0, w.left()/2))
	w.tracef("the seed draws old programs, which are replaced at %v and stop %v later", deployAt, overlap)
	w.After(deployAt, func() {
		w.mix.old = false
		if overlap > 0 {
			w.startCopy(service, (*appCopy).campaign)
		}
		w.strikeFirstStart(4)
	})
	w.After(deployAt+overlap, func() {
		for _, c := range w.oldCopies() {
			pick(rng, (*appCopy).leave, w.kill)(c)
		}
		w.rescale()
	})
}

// strikeFirstStart kills, pauses or stalls copies, or restarts the store, a number of times while the registry is outdated.
func (w *World) strikeFirstStart(times int) {
	w.After(pick(w.rng, between(w.rng, 0, 30*ms), between(w.rng, 0, 2*w.mix.longestTTL())), func() {
		if times == 0 || w.left() == 0 || !w.primary.end.outdated() {
			return
		}
		w.probe(probeRaiseStruck)
		pick(w.rng, w.killCopy, w.pauseCopy, w.stallCopy, w.spoilLink, w.restartStore, w.failOver)()
		w.strikeFirstStart(times - 1)
	})
}

// awaitRaise is called at each sample. A copy of this release can do nothing for an outdated registry but raise it, which it must
// do about one TTL after the last old program has stopped.
func (w *World) awaitRaise() {
	if !w.primary.end.outdated() {
		return
	}
	olds, able := w.oldCopies(), -sec
	for _, c := range w.copies {
		if !c.old() {
			c.seen.waitedTo = w.Now + int64(sampleEvery)
			w.progress.anyHurtTo = max(w.progress.anyHurtTo, c.seen.waitedTo)
			able = max(able, w.unharmed(c))
		}
	}
	switch {
	case able < 0 || w.primary.head.Lead.GetClosed() != "":
	case len(olds) > 0:
		w.probe(probeRaiseWaits)
	default:
		w.owe(debt{property: check.TimelyRaiseProperty, what: "the registry has not been raised"}, able, outlasts(w.mix.longestTTL())+sec+slack)
	}
}

// checkRaise checks an entry that a copy of this release has appended to an outdated log.
func (w *World) checkRaise(e *entry, by *appCopy) {
	if e.outdated() {
		w.failf(check.UnservedOutdatedProperty, "", "%s has appended entry %d at protocol %d", by.Name, e.Index, e.state.RulesVersion)
		return
	}
	w.probe(probeRaised)
	if len(e.parent.sessions()) > 0 {
		w.probe(probeRaisedBeside)
	}
	for _, c := range w.oldCopies() {
		healthy := w.healthy(c)
		w.hurt(c, w.Now+int64(c.ttl+slack)) // it halts when it reads the entry
		if c.member == nil || c.leaving || c.app.Deaf() || e.parent.session(c.member.Session()) == nil {
			continue
		}
		if renewing := min(healthy, w.since(c.seen.evictedAt)); renewing > c.ttl+slack && w.since(by.seen.hurtTo) > c.ttl+slack {
			w.failf(check.ConsideredRaiseProperty, "", "%s raises the registry, although the old %s has renewed its lease for %v", by.Name, c.Name, renewing)
		}
	}
}

// checkUnserved checks after a turn that a copy of this release has not been given an outdated registry.
func (w *World) checkUnserved(c *appCopy) {
	if g := c.replica.Registry(); !c.old() && g.ClusterID() != "" && g.RulesVersion() <= transition.OldProtocol {
		w.failf(check.UnservedOutdatedProperty, "", "%s uses a registry at protocol %d", c.Name, g.RulesVersion())
	}
}
