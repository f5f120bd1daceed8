package shards

import (
	"context"
	"log/slog"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/internal/member/shardset"
)

// selectorLabels returns the labels by which a worker campaigns. They keep strays away from it, but would also exclude a
// shard that another program has declared without them.
func (s *Set) selectorLabels() map[string]string {
	return shardset.Labels(s.count, s.adopts.Load() || s.unlabelled.Load())
}

// shardOf returns the shard that a token is for, or false if its scope is not one of this set.
func (s *Set) shardOf(t client.Token) (int, bool) {
	shard, ok := shardset.Number(t.Scope)
	return shard, ok && shard < s.count && shardset.CheckLabel(t.Scope, t.Labels[labelCount], s.count) == nil
}

// holdStray leads a scope that is not a shard of this set, and does nothing with it. Releasing it would pass it from worker
// to worker, and count as a failure of each. A shard of another count is released, because its own workers need it.
func (s *Set) holdStray(ctx context.Context, t client.Token) error {
	if err := shardset.CheckLabel(t.Scope, t.Labels[labelCount], s.count); err != nil {
		return err
	}
	slog.Warn("ignoring a scope that is not a shard of the set; retire it, or correct the count", "scope", t.Scope, "shards", s.count)
	_ = client.Opened(ctx) // it fails only if the leadership has ended
	<-ctx.Done()
	return nil
}

// checkOwner returns an error if the owner serves a set of another count.
func (s *Set) checkOwner(ctx context.Context, owner route.Leader) error {
	label := owner.Labels[labelCount]
	if shardset.StatedCount(owner.Scope, label) == 0 && !s.adopts.Load() {
		return s.check(ctx) // the shard was declared after Open
	}
	return shardset.CheckLabel(owner.Scope, label, s.count)
}
