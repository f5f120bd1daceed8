package client

import (
	"context"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Leader returns the token of a scope's current leader, on a cluster or in direct mode. It returns false and no error if the scope
// has no leader or does not exist. The answer includes every election that was complete before the call. It needs only the right to
// read, and opens no session. The token's Session and Failover are not set.
//
// The leader may change at any time, and one that has died is returned until its lease has expired. Use [Client.Holds] to decide
// whether this process may act, and [Client.Events] to follow changes.
//
// Leader retries like [Client.Invoke], so give ctx a deadline.
func (c *Client) Leader(ctx context.Context, scope string) (t Token, led bool, err error) {
	if err := core.ParseScopeID(scope); err != nil {
		return Token{}, false, fmt.Errorf("client: %w", err)
	}
	if c.ctx.Err() != nil {
		return Token{}, false, ErrClosed
	}
	answer, err := controlpb.NewLeadershipRegistryServiceClient(c).ListLeaders(ctx, &controlpb.ListLeadersRequest{Scope: scope, Linearizable: true})
	switch {
	case status.Code(err) == codes.NotFound, err == nil && len(answer.GetTokens()) == 0:
		return Token{}, false, nil
	case err != nil && ctx.Err() != nil:
		return Token{}, false, fmt.Errorf("client: cannot read the leader of %s: %w: %w", scope, ctx.Err(), err)
	case err != nil:
		return Token{}, false, fmt.Errorf("client: cannot read the leader of %s: %w", scope, err)
	}
	p := answer.GetTokens()[0]
	return Token{
		Scope: p.GetScope(), ScopeKind: p.GetScopeKind(), LeaderID: p.GetLeaderId(), Process: p.GetProcess(), Address: p.GetAddress(),
		Term: uint64(p.GetTerm()), Fence: uint64(p.GetFenceToken()), Labels: p.GetLabels(),
		IssuedAtWall: p.GetIssuedAt().AsTime().UnixNano(), ExpiresAtWall: p.GetExpiresAt().AsTime().UnixNano(),
	}, true, nil
}
