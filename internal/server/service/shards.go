package service

import (
	"cmp"
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// declareFor is how long DeclareShards starts new work or waits for another call. It is well below a client's timeout.
const declareFor = time.Second

// shardSets is what the calls about shards share.
type shardSets struct {
	summaries shardset.Cache
	pace      declarationPace
	declaring sync.Map // by name, a channel that is closed when the call that declares the set returns
}

// SummarizeShards says which shards of a set are declared.
func (s *Server) SummarizeShards(ctx context.Context, r *controlpb.SummarizeShardsRequest) (*controlpb.SummarizeShardsResponse, error) {
	if err := s.prepareShards(ctx, r.GetName()); err != nil {
		return nil, err
	}
	summary, err := s.shardSummary(r.GetName())
	if err == nil && r.Count != nil {
		err = cmp.Or(checkShardCount(r.GetCount()), countConflict(shardset.Check(summary, r.GetName(), int(r.GetCount()), false)))
	}
	return &controlpb.SummarizeShardsResponse{Summary: summary}, err
}

// DeclareShards declares missing shards. One call for each set does so at a time, or every worker of a cold start would
// write all declarations to the log.
func (s *Server) DeclareShards(ctx context.Context, r *controlpb.DeclareShardsRequest) (*controlpb.DeclareShardsResponse, error) {
	if err := mayDeclare(access.CallerFrom(ctx), shardDeclaration(r, nil)); err != nil {
		return nil, err
	}
	if err := checkShardCount(r.GetCount()); err != nil {
		return nil, err
	}
	began := time.Now()
	if err := s.prepareShards(ctx, r.GetName()); err != nil {
		return nil, err
	}
	read := time.Since(began)
	inTime, cancel := context.WithTimeout(ctx, declareFor)
	defer cancel()
	if release, ok := s.shards.awaitTurn(inTime, r.GetName()); ok {
		defer release()
	}
	for {
		summary, err := s.shardSummary(r.GetName())
		if err != nil || inTime.Err() != nil {
			return &controlpb.DeclareShardsResponse{Summary: summary}, err
		}
		if len(nextShards(r, summary)) == 0 {
			return &controlpb.DeclareShardsResponse{Summary: summary}, nil
		}
		if err := s.declareNext(ctx, inTime, r, read); err != nil {
			return nil, err
		}
	}
}

// declareNext declares the shards of one command, unless inTime ends before their turn has come. A small set does not wait.
func (s *Server) declareNext(ctx, inTime context.Context, r *controlpb.DeclareShardsRequest, read time.Duration) error {
	if r.GetCount() > core.ShardBatch {
		done, ok := s.shards.pace.await(inTime, read)
		if !ok {
			return nil
		}
		defer done()
	}
	summary, err := s.shardSummary(r.GetName()) // other nodes may have declared some meanwhile
	next := nextShards(r, summary)
	if err != nil || len(next) == 0 {
		return err
	}
	if r.GetUnlabelled() { // DeclareScopes knows a set only by its label
		if err := s.checkSetFits(ctx, r.GetName(), int(r.GetCount()), nil); err != nil {
			return err
		}
	}
	_, err = s.DeclareScopes(ctx, shardDeclaration(r, next))
	return err
}

// awaitTurn waits until no other call declares a set. It returns false if ctx ends first.
func (s *shardSets) awaitTurn(ctx context.Context, name string) (release func(), ok bool) {
	for own := make(chan struct{}); ; {
		other, taken := s.declaring.LoadOrStore(name, own)
		if !taken {
			return func() { s.declaring.Delete(name); close(own) }, true
		}
		select {
		case <-other.(chan struct{}):
		case <-ctx.Done():
			return nil, false
		}
	}
}

// nextShards picks the missing shards for one command. It picks at random, so that other nodes, and other copies in direct
// mode, rarely declare the same ones.
func nextShards(r *controlpb.DeclareShardsRequest, summary *controlpb.ShardSummary) []int {
	if shardset.Check(summary, r.GetName(), int(r.GetCount()), r.GetUnlabelled()) != nil {
		return nil
	}
	parts := slices.Collect(slices.Chunk(shardset.Missing(summary, int(r.GetCount())), shardset.PerRequest))
	if len(parts) == 0 {
		return nil
	}
	return parts[rand.N(len(parts))] //nolint:gosec // not a secret
}

func shardDeclaration(r *controlpb.DeclareShardsRequest, shards []int) *controlpb.DeclareScopesRequest {
	d := &controlpb.DeclareScopesRequest{OnlyNew: true}
	for _, shard := range shards {
		d.Scopes = append(d.Scopes, &controlpb.ScopeSpec{Id: shardset.Scope(r.GetName(), shard), Labels: shardset.Labels(int(r.GetCount()), r.GetUnlabelled())})
	}
	return d
}

// prepareShards checks the name of a set, and waits until this node's copy is current.
func (s *Server) prepareShards(ctx context.Context, name string) error {
	if invalid, is := errors.AsType[*core.Error](core.ParseScopeID(shardset.Scope(name, 0))); is {
		return core.Invalid("name", "%s", invalid.Message)
	}
	return s.prepareRead(ctx, "", true)
}

func checkShardCount(count uint32) error {
	if count < 1 || count > shardset.Max {
		return core.Invalid("count", "%d shards; want 1 to %d", count, shardset.Max)
	}
	return nil
}

// countConflict turns the result of [shardset.Check] into a refusal.
func countConflict(err error) error {
	if err == nil {
		return nil
	}
	return &core.Error{Code: core.CodeConflict, Field: "count", Message: strings.TrimPrefix(err.Error(), "shards: ")}
}

// shardSummary describes the declared shards of a set and its workers, as of one revision.
func (s *Server) shardSummary(name string) (*controlpb.ShardSummary, error) {
	var workers []*controlpb.ShardWorker
	declared, err := s.shards.summaries.Summary(name, func(look func(*logpb.State)) error {
		return s.Read(func(g *registry.Registry, _ replica.Status) {
			look(g.State())
			workers = workersOf(g, name)
		})
	})
	if err != nil {
		return nil, err
	}
	return &controlpb.ShardSummary{Scopes: declared.Scopes, Ranges: declared.Ranges, Counts: declared.Counts, Workers: workers}, nil
}
