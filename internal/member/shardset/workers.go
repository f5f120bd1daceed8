package shardset

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The registry records a worker's count as a candidacy that matches no scope. The record thus ends with the session, outlasts a
// drain, and needs no rule of the protocol.

// labelJoined makes a selector such a record. No scope has this label.
const labelJoined = "joined-set"

// JoinSelector returns the selector of the candidacy that records a worker's count. It is narrower than the worker's real one,
// so the same grant covers it. It has the namespace as a label, because placement compares the namespace fields of candidacies.
func JoinSelector(name string, count int) *controlpb.Selector {
	return &controlpb.Selector{Kind: core.KindShard, Labels: map[string]string{core.LabelNamespace: name, LabelCount: strconv.Itoa(count), labelJoined: "true"}}
}

// Joined returns the set and the count in a [JoinSelector]. The count is 0 for any other selector.
func Joined(sel *logpb.Selector) (name string, count int) {
	if sel.GetKind() != core.KindShard || sel.GetLabels()[labelJoined] == "" {
		return "", 0
	}
	name = sel.Labels[core.LabelNamespace]
	if count, _ = strconv.Atoi(sel.Labels[LabelCount]); count < 1 || count > Max {
		return "", 0
	}
	return name, count
}

// FirstWorkers calls found for the oldest session of each count with which a set was joined, for at most three counts.
func FirstWorkers(sessions []*logpb.Session, name string, found func(session core.SessionID, count int)) {
	var counts []int
	for _, s := range sessions {
		for _, st := range s.Stands {
			if set, count := Joined(st.Selector); count > 0 && set == name && len(counts) < maxCounts && !slices.Contains(counts, count) {
				counts = append(counts, count)
				found(core.SessionID(s.Id), count)
			}
		}
	}
}

// Count returns the number of shards in a set, by the precedence of [Check]. It is 0 if the set does not exist.
func Count(s *controlpb.ShardSummary) int {
	if workers := s.GetWorkers(); len(workers) > 0 && Unlabelled(s) {
		return int(workers[0].GetCount())
	}
	return int(s.GetScopes())
}

// CheckRivals returns an error if any live worker has another count.
func CheckRivals(s *controlpb.ShardSummary, name string, count int) error {
	for _, w := range s.GetWorkers() {
		if int(w.GetCount()) != count {
			return fmt.Errorf("shards: process %s of member %s serves %s with %d shards, not %d; use that count, or first stop all workers of the set",
				w.GetProcess(), w.GetMemberId(), name, w.GetCount(), count)
		}
	}
	return nil
}

// checkWorkers accepts any count that a live worker has. Two counts are present only until one of them has been refused.
func checkWorkers(s *controlpb.ShardSummary, name string, count int) error {
	if slices.ContainsFunc(s.GetWorkers(), func(w *controlpb.ShardWorker) bool { return int(w.GetCount()) == count }) {
		return nil
	}
	return CheckRivals(s, name, count)
}
