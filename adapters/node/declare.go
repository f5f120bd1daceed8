package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// declare declares the configured scopes that are not there yet.
func (n *Node) declare(ctx context.Context) error {
	missing := n.config.DeclaredScopes()
	for round := 0; ; round++ {
		changed, ready, revision := n.host.Changed(), false, uint64(0)
		n.host.View(func(g *registry.Registry, s replica.Status) {
			if ready, revision = s.Ready, g.Revision(); ready {
				missing = slices.DeleteFunc(missing, func(s *logpb.ScopeSpec) bool { _, there := g.Scope(s.Id); return there })
			}
		})
		if len(missing) == 0 {
			return nil
		}
		if ready {
			_, err := n.host.Do(ctx, &logpb.Command{
				RequestId: fmt.Sprintf("%s/declare/%d/%d", n.config.NodeID, time.Now().UnixNano(), round), Base: revision, Actor: n.config.NodeID,
				Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: missing[:min(len(missing), core.MaxScopesPerCmd)]}},
			})
			var refused *core.Error
			if retiring := errors.As(err, &refused) && refused.Code == core.CodeRetiring; err != nil && !retiring && ctx.Err() == nil {
				n.logger.Warn("cannot declare the configured scopes; retrying", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(n.config.ElectionTimeout):
		}
	}
}
