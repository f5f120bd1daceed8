package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core"
)

// exemption is a case in which ElectionSLA does not count a scope's time without a leader. It has one of the functions.
type exemption struct {
	// allowedBy is the sentence of docs/reference/guarantees.md that tells users about it.
	allowedBy string
	// run reports whether a whole run is exempt.
	run func(s *Scenario) bool
	// member reports whether a member need not lead any scope now.
	member func(w *World, m *member) bool
	// until returns until when a member did not have to lead a scope. It is never while the exemption lasts.
	until func(w *World, m *member, s *declared) int64
}

// exemptions lists every exemption of ElectionSLA on a cluster. A failing seed is not a reason to add one: users must be able to
// live with the sentence.
var exemptions = []exemption{
	{
		allowedBy: "Clocks must keep to `clockDrift`, and CPUs, disks and networks must be fast and reliable enough for the TTL.",
		run:       func(s *Scenario) bool { return s.Clocks.Beyond || s.SafetyOnly },
	},
	{
		allowedBy: "A candidate must reach a healthy majority of the nodes, or a healthy node and its store.",
		until:     func(w *World, m *member, _ *declared) int64 { return w.memberWellSince(m) },
	},
	{
		allowedBy: "A process is not a candidate while it is paused, stalled, stopping, cordoned or excluded by gossip.",
		member: func(w *World, m *member) bool {
			// It does not matter whether gossip calls it dead, since its keepalives are heard.
			return !m.Up || m.Paused || m.slow > 0 || m.closing || w.checks.reference.cordonsMember(m) || !w.gossip.untouched(m)
		},
	},
	{
		allowedBy: "A candidate must campaign for the scope, and must not be backing off from it.",
		until: func(_ *World, m *member, s *declared) int64 {
			return max(while(!m.standing.selects(s.spec)), m.standsChangedAt, m.app.readyAt[s.spec.Id])
		},
	},
	{
		allowedBy: "The limits on sessions and on scopes per session must leave room for the candidate.",
		member: func(w *World, m *member) bool {
			most, live := w.scenario.Limits.Sessions, w.checks.reference.sessions
			return most > 0 && len(live) >= most && !live[m.session] || w.leadsMost(len(m.believed.grants))
		},
	},
	{
		allowedBy: "A shard stays vacant while all its candidates have reached their capacities.",
		until:     func(_ *World, m *member, s *declared) int64 { return s.ifShard(m.fullAt) },
	},
	{
		allowedBy: "A scope gets no leader while it is cordoned or being retired.",
		until:     func(_ *World, _ *member, s *declared) int64 { return max(while(s.retiring), s.since) },
	},
	{
		allowedBy: "A leader keeps its scopes while its keepalives arrive, even if it cannot work.",
		until:     func(w *World, _ *member, s *declared) int64 { return w.leaderTroubledUntil(s.spec.Id) },
	},
	{
		allowedBy: "If the successor fails too, the time starts again.",
		until:     func(w *World, _ *member, s *declared) int64 { return w.health.failedOver[s.spec.Id] },
	},
	{
		allowedBy: "Each further failure of a registrar adds time, and after a restore or `fence jump`, elections wait for all earlier leases.",
		until:     func(w *World, _ *member, _ *declared) int64 { return w.health.troubled },
	},
}

func while(exempt bool) int64 {
	if exempt {
		return never
	}
	return 0
}

func (s *declared) ifShard(until int64) int64 {
	if s.spec.Kind != core.KindShard {
		return 0
	}
	return until
}

func (s *Scenario) exempt() bool {
	return slices.ContainsFunc(exemptions, func(e exemption) bool { return e.run != nil && e.run(s) })
}

func (w *World) exempt(m *member) bool {
	return slices.ContainsFunc(exemptions, func(e exemption) bool { return e.member != nil && e.member(w, m) })
}

func (w *World) exemptUntil(m *member, s *declared) (until int64) {
	for _, e := range exemptions {
		if e.until != nil {
			until = max(until, e.until(w, m, s))
		}
	}
	return until
}

// leaderTroubledUntil returns when the trouble of a scope's leader ended or, if it lasts, when its last keepalive arrived.
func (w *World) leaderTroubledUntil(scope string) int64 {
	leader, led := w.checks.reference.leaders[scope]
	if !led {
		return 0
	}
	if well := w.wellSince(leader.Session); well != never {
		return well
	}
	return w.checks.heardAt[leader.Session]
}

// sampleExemptions notes the exemptions that depend on the registry's state.
func (w *World) sampleExemptions() {
	ref := &w.checks.reference
	if w.scenario.Capacity == 0 {
		return
	}
	shards := map[core.SessionID]int{}
	for name, s := range ref.scopes {
		if s.spec.Kind == core.KindShard {
			shards[ref.leaders[name].Session]++
			shards[s.successor]++
		}
	}
	for _, m := range w.members {
		if most := m.capacity(); most > 0 && m.session != 0 && shards[m.session] >= most {
			m.fullAt = w.Now
		}
	}
}
