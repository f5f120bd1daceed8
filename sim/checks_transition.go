package sim

import (
	"cmp"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// shadow is a registry of the checks' own. A replica may apply many entries in one turn. The shadow applies them one at
// a time, so that package transition sees the state before and after each entry.
type shadow struct {
	registry *registry.Registry // nil: it has missed an entry, and must be copied from a replica
	state    *transition.State
	index    uint64 // of the last entry
	steps    int
	// vacatedAt is when an entry may last have ended a leadership.
	vacatedAt int64
}

const (
	// maxShadowed is the most scopes and members of a world with a shadow, whose checks search by brute force.
	maxShadowed = 200
	// queryEvery is after how many entries the shadow's queries are checked.
	queryEvery = 8
	// restoreEvery is after how many entries the shadow is compared with a replica, and then replaced by a snapshot.
	restoreEvery = 40
)

// followEntry makes the shadow apply a committed entry, if that is its next one.
func (w *World) followEntry(e *raftpb.Entry) {
	s := &w.checks.shadow
	if s.registry == nil || e.GetIndex() != s.index+1 {
		return
	}
	entry := &logpb.Entry{}
	if e.GetType() != raftpb.EntryNormal || proto.Unmarshal(e.GetData(), entry) != nil {
		s.registry = nil
		return
	}
	out, err := s.registry.Apply(e.GetIndex(), e.GetTerm(), e.GetData())
	if err != nil { // the replica reports it
		s.registry = nil
		return
	}
	step := transition.Step{
		Before: s.state, After: transition.StateOf(s.registry), Term: e.GetTerm(), WallNs: entry.WallNs, Outcome: out,
		MaxShards: entry.MaxShards, Limits: w.scenario.Limits, Fail: w.checks.failf,
	}
	s.state, s.index, s.steps = step.After, e.GetIndex(), s.steps+1
	proposedAt := w.checks.linearizable.ProposedAt(e.GetIndex(), e.GetTerm())
	for _, sc := range transition.Orphans(step.After) {
		w.checks.linearizable.Orphaned(proposedAt, sc.Spec.Id, sc.Fence)
	}
	if step.Before.ClusterId != "" && step.Before.RulesVersion < registry.OldestServed {
		w.checkOutdatedEntry(e.GetTerm(), entry)
	}
	w.checkOfferedLimit(&step, proposedAt)
	w.checkRenewals(out, proposedAt)
	step.Check()
	step.CheckLeaseWatch(s.registry)
	if s.registry.Served() && (s.index%queryEvery == 0 || len(step.After.EndedSessions) > 0) {
		step.CheckQueries(s.registry)
	}
	for _, k := range out.Keeper {
		if !k.Void {
			w.checkDecision(k.Decision, proposedAt)
		}
	}
}

// alignShadow is called when g, which has applied the entries up to index, is ahead of all other replicas. Now and then
// it restores the shadow from a snapshot. The shadow then differs from the replicas if a snapshot loses anything.
func (w *World) alignShadow(g *registry.Registry, index uint64) {
	s := &w.checks.shadow
	follows := s.registry != nil && s.index == index && s.registry.Revision() == g.Revision()
	due := s.steps >= restoreEvery || len(g.State().EndedSessions) > 0 && index%3 == 0 // orphans last only for a few entries
	if follows && !due || w.scenario.Scopes+w.scenario.Members > maxShadowed {
		return
	}
	if follows && s.registry.Hash() != g.Hash() {
		w.checks.failf(check.AgreementProperty, "", "at revision %d, a registry that was restored from a snapshot differs from a replica", g.Revision())
	}

	restored, err := restoreCopy(g.Snapshot())
	if err != nil {
		w.checks.failf(check.DurableProperty, "", "the snapshot of revision %d cannot be restored: %v", g.Revision(), err)
		return
	}
	restored.Limit(cmp.Or(w.scenario.ViewBytes, core.MaxViewBytes), w.scenario.Limits)
	transition.CheckSnapshot(g, restored, w.checks.failf)
	*s = shadow{registry: restored, state: transition.StateOf(restored), index: index, vacatedAt: w.Now}
}

func restoreCopy(state *logpb.State) (*registry.Registry, error) {
	data, err := registry.EncodeSnapshot(state)
	if err != nil {
		return nil, err
	}
	return registry.ReadSnapshot(data, transition.NextProtocol)
}
