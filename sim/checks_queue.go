package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/transition"
)

// restedAfter is longer than any rest that a healthy registrar takes after work on shards.
const restedAfter = 2 * sec

// checkOfferedLimit checks the limit that a registrar has given an entry. It is at most a batch, and a whole one after a rest.
func (w *World) checkOfferedLimit(step *transition.Step, proposedAt int64) {
	if step.Before.RulesVersion < registry.OldestServed {
		w.checks.shadow.vacatedAt = w.Now
		return
	}
	s, batch := &w.checks.shadow, w.scenario.Limits.Batch
	rested := w.checks.sla != nil && w.health.term.replica != 0 && proposedAt > max(s.vacatedAt, w.health.troubled)+int64(restedAfter)
	asks := slices.ContainsFunc(step.Outcome.Commands, func(c *logpb.Command) bool {
		return c.GetWithdraw().GetDrain() && slices.ContainsFunc(step.Before.Scopes, func(sc *logpb.Scope) bool {
			return sc.Leader == c.GetWithdraw().Session && sc.Spec.Kind == core.KindShard
		})
	})
	if asks || slices.ContainsFunc(step.Outcome.Commands, mayVacate) {
		s.vacatedAt = w.Now
	}
	switch limit, revision := step.MaxShards, step.After.Revision; {
	case !slices.ContainsFunc(step.Outcome.Commands, mayVacate):
	case limit == nil && rested, limit != nil && int(*limit) > cmp.Or(batch, core.MaxShardBatch):
		w.checks.failf(check.PacedShardsProperty, "", "revision %d is not limited to one batch of shards", revision)
	case rested && int(*limit) < cmp.Or(batch, core.ShardBatch):
		w.checks.failf(check.PromptFailoverProperty, "", "revision %d may fail over only %d shards, although the registrar has rested", revision, *limit)
	}
}

func mayVacate(c *logpb.Command) bool {
	return isExpiry(c) || c.GetKeeper().GetKind() == logpb.KeeperDecision_KIND_NOTE || c.GetCloseSession() != nil ||
		c.GetOpenSession().GetReplaces() != 0 || len(c.GetResign().GetGivenUp()) > 0
}

// orphanedFor is how long a healthy registrar may take to reach an orphan. The scenarios have only a few batches of shards.
func (s *Scenario) orphanedFor() time.Duration { return s.electionWindow() - core.DefaultTTL }

// checkOrphans is the part of checkVacancies for the shards that name an expired session. Their time counts towards the vacancy.
func (w *World) checkOrphans(state *transition.State) {
	c := w.checks
	for _, sc := range transition.Orphans(state) {
		v := vacancy{c.reference.scopes[sc.Spec.Id], sc.Fence}
		if c.vacant[v] += sampleEvery; c.vacant[v] > w.scenario.orphanedFor() {
			c.failf(check.QueueDeadlineProperty, sc.Spec.Id, "%s still names its expired leader after %v", sc.Spec.Id, c.vacant[v])
		}
	}
}
