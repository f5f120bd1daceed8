package service

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// JoinShards checks a worker's count, records it for the worker's session, and declares missing shards.
func (s *Server) JoinShards(ctx context.Context, r *controlpb.JoinShardsRequest) (*controlpb.JoinShardsResponse, error) {
	if err := s.prepareJoin(ctx, r); err != nil {
		return nil, err
	}
	summary, err := s.shardSummary(r.GetName())
	if err = cmp.Or(err, checkJoin(r, summary)); err != nil {
		return nil, err
	}
	answer := &controlpb.JoinShardsResponse{Unlabelled: r.GetUnlabelled() || summary.GetScopes() > 0 && shardset.Unlabelled(summary)}
	if r.GetSession() != 0 {
		if recorded, err := s.recordCount(ctx, r, summary); !recorded {
			return answer, err
		}
	}
	answer.Ready, err = s.completeSet(ctx, &controlpb.JoinShardsRequest{Name: r.GetName(), Count: r.GetCount(), Unlabelled: answer.Unlabelled}, summary)
	if refused, is := errors.AsType[*core.Error](err); is && refused.Code == core.CodeLimit && r.GetSession() != 0 && len(summary.GetRanges()) > 0 {
		answer.Ready, err = true, nil // a full quota must not keep a running worker from the shards that exist
	}
	return answer, err
}

// prepareJoin checks a request and its caller, and waits until this node's copy is current.
func (s *Server) prepareJoin(ctx context.Context, r *controlpb.JoinShardsRequest) error {
	caller, err := member(ctx)
	if err = cmp.Or(err, checkShardCount(r.GetCount())); err != nil {
		return err
	}
	if err := s.prepareShards(ctx, r.GetName()); err != nil {
		return err
	}
	sel := shardset.JoinSelector(r.GetName(), int(r.GetCount()))
	if caller.MayStand(&logpb.Selector{Kind: sel.Kind, Labels: sel.Labels}, 0) != nil {
		return caller.MayStand(&logpb.Selector{Kind: core.KindShard, Namespace: r.GetName()}, 0) // this refusal names what the user must grant
	}
	if r.GetSession() != 0 {
		_, err = s.live(ctx, caller, core.SessionID(r.GetSession()))
	}
	return err
}

func checkJoin(r *controlpb.JoinShardsRequest, summary *controlpb.ShardSummary) error {
	return countConflict(shardset.Check(summary, r.GetName(), int(r.GetCount()), r.GetUnlabelled()))
}

// recordCount records the count of a session, and then looks for other counts. Of two workers that do so at once, at least the
// later one in the log sees the other, and is refused. Its record stays until it leaves, because an earlier call may have admitted it.
//
// While two counts are recorded, further workers wait, so that the one which is about to leave cannot get them refused.
func (s *Server) recordCount(ctx context.Context, r *controlpb.JoinShardsRequest, summary *controlpb.ShardSummary) (recorded bool, err error) {
	name, count := r.GetName(), int(r.GetCount())
	if !s.hasJoined(r) {
		if len(summary.GetWorkers()) > 1 {
			backoff.Sleep(ctx, declareFor)
			return false, nil
		}
		stood, err := s.Stand(ctx, &controlpb.StandRequest{Session: r.GetSession(), Selector: shardset.JoinSelector(name, count)})
		if err != nil {
			return false, err
		}
		if err := s.prepareRead(ctx, "", s.session(core.SessionID(r.GetSession())).revision < stood.GetRevision()); err != nil {
			return false, err
		}
	}
	summary, err = s.shardSummary(name)
	err = cmp.Or(err, countConflict(shardset.CheckRivals(summary, name, count)))
	return err == nil, err
}

func (s *Server) hasJoined(r *controlpb.JoinShardsRequest) bool {
	return slices.ContainsFunc(s.session(core.SessionID(r.GetSession())).status.Stands, func(st *logpb.Stand) bool {
		name, count := shardset.Joined(st.Selector)
		return name == r.GetName() && count == int(r.GetCount())
	})
}

// completeSet declares missing shards for about a second, and reports whether none is left. The first shard with a label goes
// alone: of workers that start at once with different counts, only those go on whose count it has.
func (s *Server) completeSet(ctx context.Context, r *controlpb.JoinShardsRequest, summary *controlpb.ShardSummary) (complete bool, err error) {
	missing := shardset.Missing(summary, int(r.GetCount()))
	if len(missing) == 0 {
		return true, nil
	}
	declare := &controlpb.DeclareShardsRequest{Name: r.GetName(), Count: r.GetCount(), Unlabelled: r.GetUnlabelled()}
	if shardset.Unlabelled(summary) && !r.GetUnlabelled() {
		if _, err := s.DeclareScopes(ctx, shardDeclaration(declare, missing[:1])); err != nil {
			return false, err
		}
	}
	declared, err := s.DeclareShards(ctx, declare)
	if err = cmp.Or(err, checkJoin(r, declared.GetSummary())); err != nil {
		return false, err
	}
	return len(shardset.Missing(declared.GetSummary(), int(r.GetCount()))) == 0, nil
}

// workersOf returns [controlpb.ShardSummary.Workers].
func workersOf(g *registry.Registry, name string) (workers []*controlpb.ShardWorker) {
	shardset.FirstWorkers(g.State().Sessions, name, func(id core.SessionID, count int) {
		session, _ := g.Session(id)
		workers = append(workers, &controlpb.ShardWorker{Count: uint32(count), MemberId: session.MemberID, Process: session.Process})
	})
	return workers
}
