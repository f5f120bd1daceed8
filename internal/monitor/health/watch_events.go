package health

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxRegistrarChanges is how often the registrar may have changed recently without an operator's request.
const maxRegistrarChanges = 5

// events are the things that count as troubles for a while after they have happened.
type events struct {
	splitBrains  map[string]event // by reason
	recalled     uint64           // the sequence number of the last record that recall has seen
	lateFailover event

	term           uint64
	changes, moves []time.Time // of the registrar: all, and the requested ones
}

type event struct {
	at            time.Time
	scope, member string // either may be empty
}

func (e event) recent() bool { return time.Since(e.at) < recently }

// SplitBrain notes a sign that two members may have led one scope.
func (w *Watch) SplitBrain(reason string, r *core.Record) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events.splitBrain(reason, event{time.Now(), r.Scope, r.MemberId})
}

// LateFailover notes that a failed leader was not replaced within the election window.
func (w *Watch) LateFailover(scope string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events.lateFailover = event{at: time.Now(), scope: scope}
}

func (all *events) splitBrain(reason string, e event) {
	if all.splitBrains == nil {
		all.splitBrains = map[string]event{}
	}
	if !e.at.Before(all.splitBrains[reason].at) {
		all.splitBrains[reason] = e
	}
}

// recall notes the split brains in the history, so that neither a restart nor a snapshot ends their trouble.
func (all *events) recall(h *registry.History) {
	for _, r := range slices.Backward(h.Records()) {
		if r.Seq <= all.recalled {
			break
		}
		if core.EventKind(r.Kind) == core.EventSplitBrain {
			all.splitBrain(r.Reason, event{time.Now().Add(-max(0, time.Since(time.Unix(0, r.WallNs)))), r.Scope, r.MemberId})
		}
	}
	all.recalled = h.Last().GetSeq()
}

// follow notes what only the replica's status tells. In direct mode, the copies take turns at being the registrar.
func (all *events) follow(s replica.Status, direct bool) {
	if len(s.Refusals) > 0 { // the log reports each member only once
		all.splitBrain(registry.SplitBrainSetBack, event{time.Now(), s.Refusals[0].Required.Scope, s.Refusals[0].MemberID})
	}
	if direct || !s.Ready {
		return
	}
	if all.term != 0 && all.term != s.RaftTerm {
		all.changes = withNow(all.changes)
	}
	all.term = s.RaftTerm
}

// withNow adds the current time to the recent ones.
func withNow(times []time.Time) []time.Time { return append(recentOf(times), time.Now()) }

func recentOf(times []time.Time) []time.Time {
	for len(times) > 0 && time.Since(times[0]) >= recently {
		times = times[1:]
	}
	return times
}

func (all *events) findings() (found []*controlpb.Finding) {
	for _, reason := range slices.Sorted(maps.Keys(all.splitBrains)) {
		if e := all.splitBrains[reason]; e.recent() {
			found = append(found, splitBrainFinding(reason, e))
		}
	}
	if n := len(recentOf(all.changes)) - len(recentOf(all.moves)); n > maxRegistrarChanges {
		found = append(found, RegistrarUnstable.finding("", fmt.Sprintf("the registrar has changed more than %d times in ten minutes", maxRegistrarChanges),
			"check the nodes' disks and CPU, and the network between them"))
	}
	if e := all.lateFailover; e.recent() {
		found = append(found, FailoverSlow.finding("", "in the last ten minutes, a failed leader of "+e.scope+" was not replaced within its election window",
			"run a standby, and check for changes of the registrar and for slow disks; the nodes' logs name every such scope"))
	}
	return found
}

func splitBrainFinding(reason string, e event) *controlpb.Finding {
	member, scope := cmp.Or(e.member, "a member"), cmp.Or(e.scope, "a scope")
	if reason == registry.SplitBrainSetBack {
		return SplitBrain.finding(reason, fmt.Sprintf("resources may refuse every leader: in the last ten minutes, %s knew of a fencing token or revision for %s that the registry has not issued (%s)", member, scope, reason),
			"if all data was lost, restore a backup, because the scopes and jobs are gone too; if it was rolled back, run `leaderd fence jump`; see docs/runbooks/log-set-back.md")
	}
	return SplitBrain.finding(reason, fmt.Sprintf("in the last ten minutes, %s may have led %s together with another member (%s)", member, scope, reason),
		"see docs/runbooks/split-brain.md")
}
