// Package leadership provides leader election with fencing tokens, either in direct mode on a database
// that you already run, or on a cluster of leaderd nodes.
//
// The functions of this package use a cluster. Processes call [Run] for the same scope, which is a name for
// the thing to be led, and one of them at a time runs its function:
//
//	err := leadership.Run(ctx, "billing/eu", func(ctx context.Context, t leadership.Token) error {
//		return consumeInvoices(ctx, t.Fence) // runs until ctx ends
//	})
//
// When the function returns, Run campaigns again and may call it again. Use [Once] or [OncePer] for work
// that ends:
//
//	ran, err := leadership.Once(ctx, "billing/monthly", "2026-12", func(ctx context.Context, t leadership.Token) error {
//		return bill(ctx, t.Fence)
//	})
//
// Direct mode needs no nodes. Open the database with one of these packages, and call Run, Once, OncePer or Leader on
// the [client.Client] that it returns:
//
//   - PostgreSQL: [github.com/omnirelay/leadership/adapters/direct/pgdirect]
//   - etcd: [github.com/omnirelay/leadership/adapters/direct/etcddirect]
//   - Redis: [github.com/omnirelay/leadership/adapters/direct/redisdirect]
//
// # Which package to import
//
// Each entry ends with an example to run in a clone. The first three need the cluster of "make run".
//
//   - A leader: this package's [Run], and [Leader] to ask who leads. For options or several scopes, use
//     [github.com/omnirelay/leadership/adapters/client]. Try "go run ./examples/leader".
//   - A job: this package's [Once] and [OncePer], or the same client. Try "go run ./examples/job".
//   - Shards, spread over your workers: [github.com/omnirelay/leadership/adapters/shards]. Try "go run ./examples/orders".
//   - A guard, with which your service or database refuses a former leader: [github.com/omnirelay/leadership/adapters/fence]
//     and its subpackages. Try "go test -v -run Example ./adapters/fence".
//   - A node inside your program, instead of leaderd: [github.com/omnirelay/leadership/adapters/node].
//     Try "go test -v -run Example ./adapters/node".
//   - The core, over your own network, disk and clock: [github.com/omnirelay/leadership/core/replica], with
//     [github.com/omnirelay/leadership/wire/codec] for its messages. Try "go -C examples/core run .".
//
// Test your code with [github.com/omnirelay/leadership/leadershiptest]. You need no package whose comment says that it is not for
// use outside this module.
package leadership

import (
	"context"
	"errors"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

// Token identifies one leadership. Its Fence field is the fencing token, a number that grows with
// every election. Send it with each write, so that the resource can refuse a former leader.
type Token = client.Token

// Run campaigns for a scope until ctx ends, and calls f whenever this process leads it. The context
// of f ends before another process can lead, and f must stop all work before it returns.
//
// When f returns, Run releases the scope and campaigns again, so f may be called many times. Use
// [Once] for work that ends. Run returns nil after ctx has ended, or an error if the cluster refuses
// the campaign. [client.Client.Run] has the details.
//
// Run creates the scope if it does not exist and the grants of this process cover it. It finds the
// cluster and its certificate in the cluster file that the environment variable OMNIRELAY_CLUSTER
// names. [client.FindCluster] lists the defaults, which begin with the local cluster that "leaderd dev"
// or "make run" has started.
func Run(ctx context.Context, scope string, f func(ctx context.Context, t Token) error) error {
	c, err := client.New(client.Options{})
	if err != nil {
		return err
	}
	err = c.Run(ctx, []client.Scope{{ID: scope}}, f)
	return errors.Join(err, c.Close())
}

// Once runs f to success once per key, among all processes that call it for the scope. The key names the
// piece of work, such as a date or a version. Once waits while another process leads the scope.
//
// It returns false and nil if a run with the key has succeeded, and true and the error of f if this process
// ran it. If f fails or its process dies, another caller runs it under a higher fencing token. A process that
// dies after the work and before the cluster has recorded it therefore causes a second run. A run that was
// told to stop has failed even if f returns nil, unless f has called [MarkFinished].
// [client.Client.Once] has the details. Once finds the cluster as [Run] does.
func Once(ctx context.Context, scope, key string, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	return withClient(func(c *client.Client) (bool, error) { return c.Once(ctx, client.Scope{ID: scope}, key, f) })
}

// OncePer is like [Once], and derives the key from this machine's clock, so that f succeeds once in each
// period in which it is called. Periods are counted from the Unix epoch: 24 hours begin at midnight UTC.
func OncePer(ctx context.Context, scope string, period time.Duration, f func(ctx context.Context, t Token) error) (ran bool, err error) {
	return withClient(func(c *client.Client) (bool, error) { return c.OncePer(ctx, client.Scope{ID: scope}, period, f) })
}

// MarkFinished says that the work of [Once] or [OncePer] is complete, so that it counts even if the function was told to stop.
// Call it with the function's context, before the function returns nil.
func MarkFinished(ctx context.Context) { client.MarkFinished(ctx) }

// Leader returns the token of a scope's current leader, or false if it has none. It finds the cluster as [Run] does, and needs
// only a credential for reading. Each call connects again, so use [client.Client.Leader] for frequent calls, and in direct mode.
// That method has the details.
func Leader(ctx context.Context, scope string) (t Token, led bool, err error) {
	led, err = withClient(func(c *client.Client) (led bool, err error) {
		t, led, err = c.Leader(ctx, scope)
		return led, err
	})
	return t, led, err
}

func withClient(job func(*client.Client) (bool, error)) (ran bool, err error) {
	c, err := client.New(client.Options{})
	if err != nil {
		return false, err
	}
	// A session that cannot be closed expires, which does not change the result of the job.
	defer func() { _ = c.Close() }()
	return job(c)
}
