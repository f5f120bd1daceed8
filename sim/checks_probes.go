package sim

import (
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// A coverage probe counts how often the runs reach one feature of the service. A checker proves nothing about a
// feature that no run reaches, so a default sweep fails if it misses a probe in mustHit.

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
	if r.Reason == core.ReasonScopeIdle {
		w.probe("idle scope removed")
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

// expectedProbes are probes that a default sweep of so many runs must hit.
type expectedProbes struct {
	runs  int
	only  Log // empty: any
	names []string
}

// mustHit gives each probe so many runs that a sweep misses it by chance less than once in 100,000 sweeps.
var mustHit = []expectedProbes{
	{runs: 30, names: []string{ // at least two runs in five hit these
		"DRAIN_REQUESTED drain", "DRAIN_REQUESTED rebalance", "DRAIN_REQUESTED retire", "DRAIN_REQUESTED transfer",
		"EXPIRED process-proven-dead", "EXPIRED session-expired", "LOST retire", "LOST session-expired",
		"STEPPED_DOWN rebalance", "STEPPED_DOWN resigned", "STEPPED_DOWN transfer", "MEMBER_CORDONED", "MEMBER_UNCORDONED", "SCOPE_RETIRED",
		"command pending at a change of registrar", "handover pending at a change of registrar",
		"operator refused conflict", "operator refused not-found", "operator refused retiring", "view in parts", "view of an ended session",
	}},
	{runs: 100, names: []string{ // one run in seven
		"DRAIN_CANCELLED", "EXPIRED session-silent", "STEPPED_DOWN drain", "STEPPED_DOWN session-closed", "eviction", "successor prepares",
		"deadline enforced", "deadline pending at a change of registrar", "handover pending at a received snapshot",
		"member refused not-leader", "operator refused unavailable", "read refused", "shards orphaned",
	}},
	{runs: 100, only: LogRaft, names: []string{"handover pending at a restart from a snapshot"}},
	{runs: 5_000, names: []string{ // one run in 400, or more
		"MEMBER_OBSERVED", "EXPIRED process-exited", "SPLIT_BRAIN leader-gone", "SPLIT_BRAIN two-claimants", "deadline cancelled",
		"deadline pending at a received snapshot", "member refused unavailable", "operator refused limit",
		"job completed", "job skipped", "job result too late", "job key superseded", "job key exhausted", "JOB_CHANGED",
		"run taken", "lock taken", "take got nothing", "taken with a new session", "run given back",
	}},
	{runs: 5_000, only: LogRaft, names: []string{
		"NODE_ADDED", "NODE_PROMOTED", "NODE_REMOVED", "REGISTRAR_MOVED", "deadline pending at a restart from a snapshot",
		"member refused limit", "member refused too-old", "stream resynchronised",
	}},
	{runs: 5_000, names: []string{
		"lease ACTION_STORE", "lease ACTION_TAKE", "lease ACTION_RENEW", "lease ACTION_RELEASE", "lease ACTION_DELETE", "lease ACTION_WAIT",
		"renewal read after a lost reply", "expiry overtaken by a renewal",
		"idle scope removed", "effect below a guard's floor", "invalid command", "node rolled back", "node too old", "renewal in a stream",
		"restore", "a node lags alone", "registry raised", "raised without an old node", "first start disturbed", "first start rolled back",
	}},
	{runs: 5_000, names: []string{
		"ASSIGNED", "unassigned", "STEPPED_DOWN assign", "operator refused stale-token", "zone drained", "process drained",
		"elected as assigned", "elected as stable", "elected as zone", "elected as spread", "elected as former-owner", "STEPPED_DOWN shutdown",
		"shard opened", "shard failed to open", "EXPIRED lease-lapsed", "registrar crashed amid a queue", "service failed",
	}},
	{runs: 5_000, only: LogRaft, names: []string{"disk lost its tail", "node lost its log", "job key uncertain", "EXPIRED registry-moved"}},
	{runs: 5_000, only: LogRaft, names: []string{"process-gone", "renewal during a write"}},
	{runs: 5_000, only: LogCAS, names: []string{"EXPIRED registry-moved", "store repaired", "store damage ended", "repair refused"}},
}

// missingProbes lists the probes that a default sweep should have hit in its runs, and did not.
func missingProbes(s *Stats, log Log) []string { return unhit(s, log, s.Probes[probeRuns]) }

func unhit(s *Stats, log Log, runs int) (missing []string) {
	for _, e := range mustHit {
		if runs >= e.runs && (e.only == "" || (e.only == LogCAS) == (log == LogCAS)) {
			missing = append(missing, e.names...)
		}
	}
	return slices.DeleteFunc(missing, func(name string) bool { return s.Probes[name] > 0 })
}
