package transition

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
	"github.com/omnirelay/leadership/sim/internal/lists"
)

// shardWork counts what the commands of an entry have done towards its limit.
type shardWork struct {
	expiries, elections int
	waits               int // the most elections that can have ended in a wait, which a later command may have ended
}

func (s *Step) paced() bool { return s.MaxShards != nil }

// inBatch reports whether the command elects queued shards.
func (s *Step) inBatch() bool { return s.paced() && s.command.GetElect() != nil }

// checkPace checks that a command keeps to its entry's limit, and queues nothing that it need not.
func (s *Step) checkPace() {
	if s.paced() && !s.inBatch() {
		s.checkShardLimit()
	}
	s.work.waits += lists.Count(slices.Concat(s.Before.Scopes, s.After.Scopes), func(sc *logpb.Scope) bool { return sc.WaitingSinceNs != 0 })
	for _, sc := range s.After.Scopes {
		had := s.Before.scope(sc.Spec.Id)
		orphaned := s.After.orphaned(sc) && !s.Before.orphaned(had)
		switch id := sc.Spec.Id; {
		case !orphaned && !s.skipsElection(had, sc):
		case !s.paced() || !s.staysPooled(sc):
			s.queuedOnlyIf(false, check.OnlyShardsQueueProperty, id, "is queued, although it is not a pooled shard, or the entry has no limit")
		case orphaned:
			s.queuedOnlyIf(s.shardRecords(core.EventExpired) >= int(*s.MaxShards), check.PromptFailoverProperty, id,
				"keeps its expired leader, although the entry may vacate %d shards", *s.MaxShards)
		default:
			asked := s.command.GetResign() != nil && had.GetAsk() != nil
			s.queuedOnlyIf(!asked && !s.inBatch() && s.mayHaveUsedLimit(id), check.PromptFailoverProperty, id,
				"is left vacant, although the entry's limit of %d shards does not require that", *s.MaxShards)
		}
	}
}

func (s *Step) queuedOnlyIf(holds bool, p check.Property, scope, format string, args ...any) {
	if !holds {
		s.Fail(p, scope, "at revision %d, %s %s; the command is {%v}", s.After.Revision, scope, fmt.Sprintf(format, args...), s.command)
	}
}

// checkShardLimit counts the pooled shards that the command has vacated by an expiry, or elected without a handover.
func (s *Step) checkShardLimit() {
	for _, r := range s.Outcome.Records {
		had, sc := s.Before.scope(r.Scope), s.After.scope(r.Scope)
		switch {
		case sc == nil || !s.Before.pooled(sc) || !s.After.pooled(sc) || s.command.GetStand().GetSelector().GetId() == r.Scope:
		case isElection(r):
			if s.command.GetResign() == nil || had.GetAsk() == nil && core.DetailsOf(r).Basis != core.BasisCancelled {
				s.work.elections++
			}
		case r.Reason == core.ReasonMoved || s.Before.parked(sc) || s.Before.runProtects(r.Scope): // these never leave orphans
		case core.EventKind(r.Kind) == core.EventExpired && s.Before.session(r.Session) != nil && s.After.session(r.Session) == nil:
			s.work.expiries++
		}
	}
	if max(s.work.expiries, s.work.elections) > int(*s.MaxShards) {
		s.Fail(check.PacedShardsProperty, "", "revision %d has a limit of %d shards, and reaches %+v with {%v}", s.After.Revision, *s.MaxShards, *s.work, s.command)
	}
}

// staysPooled reports whether a scope is a shard that no session has named throughout the command.
func (s *Step) staysPooled(sc *logpb.Scope) bool {
	return s.After.isShard(sc) && !slices.ContainsFunc(s.After.Sessions, func(x *logpb.Session) bool {
		had := s.Before.session(x.Id)
		return had != nil && names(x, sc.Spec.Id) && names(had, sc.Spec.Id)
	})
}

// skipsElection reports whether the command has declared or vacated a scope, or has it in its batch, and leaves it vacant although
// it has a responsive candidate and waits for nothing.
func (s *Step) skipsElection(had, sc *logpb.Scope) bool {
	b, a := s.Before, s.After
	if sc.Leader != 0 || b.Forming || a.Forming || s.Limits.Elections != 0 || sc.WaitingSinceNs != 0 || sc.AwaitsRetry {
		return false
	}
	due := had == nil || had.Leader != 0 || slices.Contains(s.command.GetElect().GetScopes(), sc.Spec.Id)
	return due && slices.ContainsFunc(b.Sessions, func(was *logpb.Session) bool {
		x := a.session(was.Id)
		return x != nil && !x.Noted && s.canTake(x, sc) && b.eligible(was, sc) && s.hasRoom(b, was, sc) && (a.capacity(x, sc) == 0 || !s.freesRoom())
	})
}

// shardRecords counts the entry's records of one kind about shards, up to and including this command.
func (s *Step) shardRecords(kind core.EventKind) int {
	return lists.Count(slices.Concat(s.earlier.Records, s.Outcome.Records), func(r *core.Record) bool {
		return core.EventKind(r.Kind) == kind && r.ScopeKind == core.KindShard
	})
}

// mayHaveUsedLimit reports whether the entry may have held all its elections for other shards than this one. An election leaves no
// record if it ends in a cold start's wait, or finds no successor for an unresponsive leader.
func (s *Step) mayHaveUsedLimit(id string) bool {
	held := s.shardRecords(core.EventElected)
	for _, noted := range s.earlier.Notes {
		held += s.Before.fastShards(uint64(noted), "")
	}
	if k := s.command.GetKeeper(); k.GetKind() == logpb.KeeperDecision_KIND_NOTE {
		held += s.After.fastShards(k.Session, id)
	}
	return held+s.work.waits >= int(*s.MaxShards)
}

// fastShards counts a session's shards with fast failover, except for one.
func (s *State) fastShards(leader uint64, except string) int {
	return s.countShards(func(sc *logpb.Scope) bool {
		return sc.Leader == leader && sc.Failover == logpb.ScopeSpec_FAILOVER_FAST && sc.Spec.Id != except
	})
}

// regains reports whether a worker is just back from an outage, or has been back while its own shard was queued.
func (c *contest) regains(x *logpb.Session) bool {
	had := c.Before.scope(c.scope.Spec.Id)
	return x.Resumed && (c.age(x) < core.ColdStart || c.inBatch() && owns(x, c.scope) && had.IssuedWallNs <= x.JoinedNs && had.ResignedBy != x.Id)
}
