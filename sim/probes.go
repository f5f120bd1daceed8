package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// A coverage probe counts how often the runs reach one feature of the service. A checker proves nothing about a
// feature that no run reaches, so a default swarm fails if it misses a probe in mustHit.

// probeRuns counts the runs themselves.
const probeRuns = "runs"

// probe counts that the run has reached a feature.
func (w *World) probe(name string) {
	if w.stats.Probes == nil {
		w.stats.Probes = map[string]int{}
	}
	w.stats.Probes[name]++
}

// probeRecord counts a record by its kind and reason.
func (w *World) probeRecord(r *core.Record) {
	kind := core.EventKind(r.Kind)
	name := kind.String()
	if kind.EndsLeadership() || kind == core.EventDrainRequested || kind == core.EventSplitBrain {
		name += " " + r.Reason
	}
	if w.probe(name); r.Subject == core.AtOnce {
		w.probe("eviction")
	}
}

// probePending counts an event that a handover, or its deadline, has to survive.
func (w *World) probePending(event string, g *registry.Registry) {
	if g.Asked() > 0 {
		w.probe("handover pending at " + event)
	}
	if g.AnyTimed() {
		w.probe("deadline pending at " + event)
	}
}

// probeDelivered counts the rarer messages to members.
func (w *World) probeDelivered(m *core.ReplicaMessage) {
	switch {
	case m.Reply != nil && m.Reply.Result.Code != "":
		w.probe("member refused " + m.Reply.Result.Code)
	case m.View != nil && m.View.More:
		w.probe("view in parts")
	case m.View != nil && !m.View.Live:
		w.probe("view of an ended session")
	}
}

// expectedProbes are probes that a default swarm of so many runs must hit.
type expectedProbes struct {
	runs  int
	only  Log // empty: any
	names []string
}

var mustHit = []expectedProbes{}

// missingProbes lists the probes that a default swarm should have hit in its runs, and did not.
func missingProbes(s *Stats, log Log) []string { return unhit(s, log, s.Probes[probeRuns]) }

func unhit(s *Stats, log Log, runs int) (missing []string) {
	for _, e := range mustHit {
		if runs >= e.runs && (e.only == "" || (e.only == LogCAS) == (log == LogCAS)) {
			missing = append(missing, e.names...)
		}
	}
	return slices.DeleteFunc(missing, func(name string) bool { return s.Probes[name] > 0 })
}
