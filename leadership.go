// Package leadership provides leader election with fencing tokens. Processes call [Run] for the same
// scope, which is a name for the thing to be led, and one of them at a time runs its function:
//
//	err := leadership.Run(ctx, "billing/eu", func(ctx context.Context, t leadership.Token) error {
//		return consumeInvoices(ctx, t.Fence) // runs until ctx ends
//	})
//
// When the function returns, Run campaigns again and may call it again.
//
// Use package [client] to set options or to lead several scopes, and package
// [github.com/omnirelay/leadership/leadershiptest] to test your code.
package leadership

import (
	"context"
	"errors"

	"github.com/omnirelay/leadership/adapters/client"
)

// Token identifies one leadership. Its Fence field is the fencing token, a number that grows with
// every election. Send it with each write, so that the resource can refuse a former leader.
type Token = client.Token

// Run campaigns for a scope until ctx ends, and calls f whenever this process leads it. The context
// of f ends before another process can lead, and f must stop all work before it returns.
//
// When f returns, Run releases the scope and campaigns again, so f may be called many times. To do
// something only once, cancel ctx before f returns. Run returns nil after ctx has ended, or an error
// if the cluster refuses the campaign. [client.Client.Run] has the details.
//
// Run creates the scope if it does not exist and the grants of this process cover it. It finds the
// cluster and its certificate in the cluster file that the environment variable OMNIRELAY_CLUSTER
// names. The default is the local cluster that "leaderd dev" or "make run" has started.
func Run(ctx context.Context, scope string, f func(ctx context.Context, t Token) error) error {
	c, err := client.New(client.Options{})
	if err != nil {
		return err
	}
	err = c.Run(ctx, []client.Scope{{ID: scope}}, f)
	return errors.Join(err, c.Close())
}
