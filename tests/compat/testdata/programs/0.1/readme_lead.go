// From README.md, "Lead".

package program

import (
	"context"
	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
)

func lead(ctx context.Context, nodes []string, tls transport.Files, scopes []client.Scope, work func(context.Context) error) error {
	c, err := client.New(client.Options{Endpoints: nodes, TLS: tls, MemberID: "billing-1"})
	err = c.Run(ctx, scopes, func(ctx context.Context, token core.Token) error {
		return work(ctx)
	})
	return err
}
