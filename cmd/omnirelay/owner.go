package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const keyHelp = `The key must be exactly the text that the service hashes, such as alice or /alice. Case and spaces matter.`

var ownerVerb = verb{
	use: "owner --set NAME --key KEY", short: "Show the shard of a key, and its owner",
	long: `Shows to which shard of a set a key belongs, and who owns that shard or why nobody does. The set orders has the
scopes shard/orders/0000, shard/orders/0001 and so on.

` + keyHelp,
	example: "  omnirelay mesh leaders owner --set orders --key alice\n  omnirelay mesh leaders owner --set orders --key 'Café Müller' --watch",
	flags:   "set! key! watch", run: lists((*asker).ownerOfKey),
}

// keyOptions name a shard by one of its keys.
type keyOptions struct{ set, key string }

// takeKeyInsteadOfScope lets a command take either --scope, or --set with --key.
func takeKeyInsteadOfScope(cmd *cobra.Command) {
	cmd.MarkFlagsRequiredTogether("set", "key")
	cmd.MarkFlagsOneRequired("scope", "key")
	cmd.MarkFlagsMutuallyExclusive("scope", "key")
}

func (a *asker) ownerOfKey(ctx context.Context) (*list, error) {
	var answer *controlpb.ListScopesResponse
	scope, sentence, err := a.shardOfKey(ctx)
	if err == nil {
		answer, err = a.ListScopes(ctx, &controlpb.ListScopesRequest{Scope: scope})
	}
	l := a.scopeList(answer, a.shardState)
	l.foot = sentence
	return l, err
}

// shardOfKey returns the scope of --key in --set, and a sentence that says so.
func (a *asker) shardOfKey(ctx context.Context) (scope, sentence string, err error) {
	set, key := a.shard.set, a.shard.key
	answer, err := controlpb.NewLeadershipShardServiceClient(a).SummarizeShards(ctx, &controlpb.SummarizeShardsRequest{Name: set})
	if err != nil {
		return "", "", err
	}
	count := shardset.Count(answer.GetSummary())
	if count == 0 {
		return "", "", fmt.Errorf("cannot map a key to a shard of %s, because no shards from %s on are declared; check the name with %s",
			set, shardset.Scope(set, 0), a.hint("mesh", "leaders", "status", "--scope", "shard/*"))
	}
	scope = shardset.Scope(set, shardset.Of(key, count))
	return scope, fmt.Sprintf("The set %s has %s, so the key %q belongs to %s.", set, plural(count, "shard"), key, scope), nil
}
