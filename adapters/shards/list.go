package shards

import (
	"context"
	"fmt"
	"strings"

	"github.com/omnirelay/leadership/internal/shardset"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// list returns the declared scopes below the set's prefix, by id.
func (s *Set) list(ctx context.Context) (map[string]*controlpb.Scope, error) {
	declared := map[string]*controlpb.Scope{}
	for after := s.prefix(); strings.HasPrefix(after, s.prefix()); {
		page, err := controlpb.NewLeadershipRegistryServiceClient(s.client).ListScopes(ctx,
			&controlpb.ListScopesRequest{After: after, PageSize: uint32(s.count + 1), Linearizable: true})
		if err != nil {
			return nil, fmt.Errorf("shards: cannot list the shards of %s: %w", s.name, err)
		}
		for _, scope := range page.GetScopes() {
			if strings.HasPrefix(scope.GetId(), s.prefix()) {
				declared[scope.GetId()] = scope
			}
		}
		after = page.GetNext()
	}
	return declared, nil
}

// summarizeList builds the summary that a node before 0.7 cannot give.
func (s *Set) summarizeList(ctx context.Context) (*controlpb.ShardSummary, error) {
	declared, err := s.list(ctx)
	var scopes []shardset.Declared
	for id, scope := range declared { // the list reveals that a member has declared a scope only while the scope is idle
		scopes = append(scopes, shardset.Declared{ID: id, Label: scope.GetLabels()[labelCount], ByMember: scope.GetIdle() && scope.GetCordon() == nil})
	}
	return shardset.Summarize(scopes), err
}
