package shards

import (
	"context"
	"fmt"
	"slices"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/shardset"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// declare declares the shards that are missing. The first goes alone: of processes that start at once with
// different counts, only those go on whose count it has.
func (s *Set) declare(ctx context.Context) error {
	missing, err := s.undeclared(ctx)
	if err != nil || len(missing) == 0 {
		return err
	}
	if err := s.declareEach(ctx, missing[:1]); err != nil {
		return err
	}
	if err := s.declareAtNode(ctx); status.Code(err) != codes.Unimplemented {
		return err
	}
	if missing, err = s.undeclared(ctx); err != nil { // the node is older than 0.7
		return err
	}
	return s.declareEach(ctx, missing)
}

// declareAtNode lets a node declare the missing shards, once for all workers that ask. The loop needs no pause, because
// the node holds each call for a second while shards are missing.
func (s *Set) declareAtNode(ctx context.Context) error {
	for {
		answer, err := controlpb.NewLeadershipShardServiceClient(s.client).DeclareShards(ctx,
			&controlpb.DeclareShardsRequest{Name: s.name, Count: uint32(s.count), Unlabelled: s.unlabelled.Load()})
		if err != nil {
			return fmt.Errorf("shards: client: Declare: %w", err)
		}
		if missing, err := s.missingFrom(answer.GetSummary()); err != nil || len(missing) == 0 {
			return err
		}
	}
}

func (s *Set) declareEach(ctx context.Context, shards []int) error {
	for some := range slices.Chunk(shards, shardset.PerRequest) {
		var scopes []client.Scope
		for _, shard := range some {
			scopes = append(scopes, client.Scope{ID: s.Scope(shard), Labels: s.labels()})
		}
		if err := s.client.Declare(ctx, scopes...); err != nil {
			return fmt.Errorf("shards: %w", err)
		}
	}
	return nil
}

// keepDeclared declares the missing shards after each new session, until ctx ends or the cluster refuses.
func (s *Set) keepDeclared(ctx context.Context, session <-chan struct{}) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-session:
		}
		session = s.client.NextSession()
		if err := retry(ctx, s.declare, mayPass); err != nil && ctx.Err() == nil {
			return err
		}
	}
}

// check returns an error unless the declared shards agree with this set.
func (s *Set) check(ctx context.Context) error {
	_, err := s.undeclared(ctx)
	return err
}

// undeclared asks which shards are missing.
func (s *Set) undeclared(ctx context.Context) ([]int, error) {
	answer, err := controlpb.NewLeadershipShardServiceClient(s.client).SummarizeShards(ctx, &controlpb.SummarizeShardsRequest{Name: s.name})
	summary := answer.GetSummary()
	if status.Code(err) == codes.Unimplemented {
		summary, err = s.summarizeList(ctx)
	} else if err != nil {
		err = fmt.Errorf("shards: cannot list the shards of %s: %w", s.name, err)
	}
	if err != nil {
		return nil, err
	}
	return s.missingFrom(summary)
}

// missingFrom returns the shards that are missing, in order, if all others agree with this set.
func (s *Set) missingFrom(summary *controlpb.ShardSummary) ([]int, error) {
	if err := shardset.Check(summary, s.name, s.count, s.unlabelled.Load()); err != nil {
		return nil, err
	}
	if summary.GetScopes() > 0 && shardset.Unlabelled(summary) {
		s.unlabelled.Store(true)
	}
	for _, c := range summary.GetCounts() {
		if shard, _ := shardset.Number(c.GetScope()); c.GetLabel() == "" && shard < s.count {
			s.adopts.Store(true)
		}
	}
	return shardset.Missing(summary, s.count), nil
}
