package shards

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// perRequest is how many shards with the longest name fit a request of 64 KiB, with room to spare.
const perRequest = 500

// declare declares the shards that are missing. The first goes alone: of processes that start at once with
// different counts, only those go on whose count it has.
func (s *Set) declare(ctx context.Context) error {
	for _, most := range []int{1, s.count} {
		missing, err := s.undeclared(ctx)
		if err != nil || len(missing) == 0 {
			return err
		}
		for some := range slices.Chunk(missing[:min(most, len(missing))], perRequest) {
			if err := s.client.Declare(ctx, some...); err != nil {
				return fmt.Errorf("shards: %w", err)
			}
		}
	}
	return nil
}

// undeclared lists the shards that are missing, in order, if all others agree with this set.
func (s *Set) undeclared(ctx context.Context) (missing []client.Scope, err error) {
	declared := map[string]bool{}
	for after := s.prefix(); strings.HasPrefix(after, s.prefix()); {
		page, err := controlpb.NewLeadershipRegistryServiceClient(s.client).ListScopes(ctx, &controlpb.ListScopesRequest{After: after, Linearizable: true})
		if err != nil {
			return nil, fmt.Errorf("shards: cannot list the shards of %s: %w", s.name, err)
		}
		for _, scope := range page.GetScopes() {
			if !strings.HasPrefix(scope.GetId(), s.prefix()) {
				break
			}
			if err := s.agrees(scope.GetId(), scope.GetLabels()); err != nil {
				return nil, err
			}
			declared[scope.GetId()] = true
		}
		after = page.GetNext()
	}
	for shard := range s.count {
		if id := s.Scope(shard); !declared[id] {
			missing = append(missing, client.Scope{ID: id, Labels: s.labels()})
		}
	}
	return missing, nil
}

// agrees refuses a shard of another count: a key would have two owners.
func (s *Set) agrees(scope string, labels map[string]string) error {
	if count := labels[labelCount]; count != strconv.Itoa(s.count) {
		return fmt.Errorf("shards: %s is one of %s shards, not of %d; use that count or another name, or retire all of them first", scope, cmp.Or(count, "some other"), s.count)
	}
	return nil
}
