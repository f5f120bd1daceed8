package sim

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

// checkLiveness checks for what should have happened by now.
func (w *World) checkLiveness() {
	w.checkCampaigned()
	if w.checks.bounded != nil {
		w.checks.bounded.Check(w.Now)
	}
	if w.checks.splitBrain != nil {
		w.checks.splitBrain.Check(w.Now)
	}
	if w.checks.sla != nil {
		if w.health.suspects == nil {
			w.health.suspects = map[string]int64{}
		}
		w.checkHandOver()
		w.checkUnled()
		w.checkDeadlines()
		w.checkOwedMoves()
	}
}

// suspect makes the next sample look at a scope that may have gained or lost its leader.
func (h *health) suspect(scope string) {
	if _, ok := h.suspects[scope]; !ok && h.suspects != nil {
		h.suspects[scope] = never
	}
}

// checkUnled samples the scopes that may have no leader. Every other scope had one at the last sample, and
// that member's grants and lease have not changed.
func (w *World) checkUnled() {
	h := &w.health
	for _, m := range w.members {
		if len(m.believed.grants) > 0 && m.believed.lapsed(m) {
			for _, g := range m.believed.grants {
				h.suspect(g.scope)
			}
		}
	}
	if len(h.suspects) == 0 {
		return
	}
	window, able := int64(w.scenario.electionWindow()), w.ableMembers()
	for _, name := range slices.Sorted(maps.Keys(h.suspects)) {
		s := w.checks.reference.scopes[name]
		if s == nil {
			delete(h.suspects, name)
			continue
		}
		led, since, within := w.led(name), never, time.Duration(0)
		if led {
			delete(h.suspects, name)
		} else if h.suspects[name] = min(h.suspects[name], w.Now); w.Now-h.suspects[name] > window {
			since, within = w.owedSince(name, s, able) // no election is due within the window
		}
		w.checks.sla.Sample(w.Now, name, led, since, within)
	}
}

// ableMember is a member that is untouched and can reach an untouched majority.
type ableMember struct {
	*member
	since  int64
	within time.Duration // in which it can take a scope over
}

func (a ableMember) due() int64 { return a.since + int64(a.within) }

// ableMembers lists the members that could lead, by how soon.
func (w *World) ableMembers() (able []ableMember) {
	for _, m := range w.members {
		if since := w.memberWellSince(m); since != never {
			able = append(able, ableMember{m, max(since, m.standsChangedAt), w.scenario.unledFor(m.ttl)})
		}
	}
	slices.SortStableFunc(able, func(a, b ableMember) int { return cmp.Compare(a.due(), b.due()) })
	return able
}

// owedSince is since when the scope should have a leader, and within which time: since a
// majority is untouched, and a member that can reach it stands for the scope. A leader that
// is in trouble but still heard keeps the scope: the time counts from its last keepalive, or
// from the end of its trouble.
func (w *World) owedSince(name string, s *declared, able []ableMember) (since int64, within time.Duration) {
	if s.retiring {
		return never, 0
	}
	first := ableMember{since: never}
	for _, a := range able {
		if a.due() >= first.due() {
			break
		}
		if a.capacity() > 0 && s.spec.Kind == core.KindShard { // package transition knows whether it has room
			continue
		}
		if a.deaf() && s.spec.Kind == core.KindShard { // an eviction ends its session, and the next one begins its steps again
			a.since = max(a.since, a.sessionAt)
		}
		if a.since = max(a.since, a.app.readyAt[name]); a.since != never && a.due() < first.due() && a.standing.selects(s.spec) {
			first = a
		}
	}
	if first.since == never {
		return never, 0
	}
	since, within = first.since, first.within
	if leader, led := w.checks.reference.leaders[name]; led {
		well := w.wellSince(leader.Session)
		if well == never {
			well = w.checks.heardAt[leader.Session]
		}
		since, within = max(since, well), max(within, w.scenario.unledFor(w.checks.reference.ttls[leader.Session]))
	}
	return max(since, s.since, w.health.failedOver[name], w.health.troubled), within
}

// checkStarted checks, at the end of a run, that the cluster has had a registrar. Without one no scope is declared, and no other
// property has anything to check.
func (w *World) checkStarted() {
	long := w.Now - int64(w.scenario.electionWindow())
	stable := slices.ContainsFunc(w.health.majorities, func(m majority) bool { return m.since <= long })
	allUp := !slices.ContainsFunc(w.replicas[:w.scenario.Replicas], func(r *replica) bool { return !r.Up || r.upAt > long })
	if w.checks.sla != nil && w.health.registrar == 0 && stable && allUp {
		w.checks.failf(check.ElectionSLAProperty, "", "no replica has ever become registrar, although all are running and a majority is stable")
	}
}
