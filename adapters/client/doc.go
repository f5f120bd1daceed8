// Package client is the Go SDK for leader election. A [Client] campaigns for scopes, which are the
// things to be led. It calls a function for each scope that it wins, and ends that function's context
// before another process can lead:
//
//	c, err := client.New(client.Options{
//		Endpoints: []string{"10.0.0.1:7412", "10.0.0.2:7412", "10.0.0.3:7412"},
//		TLS:       transport.Files{CA: "ca.pem", Cert: "billing-1.pem", Key: "billing-1-key.pem"},
//	})
//	if err != nil {
//		return err
//	}
//	defer c.Close()
//	return c.Run(ctx, []client.Scope{{ID: "billing/eu"}}, func(ctx context.Context, t client.Token) error {
//		return consumeInvoices(ctx) // runs until ctx ends
//	})
//
// When the function returns, [Client.Run] campaigns again and may call it again.
//
// A process can be paused at any moment, so a resource must also check the leader's fencing token
// ("fence"). [StampCalls] and [StampRequests] send it, and package [fence] checks it.
// [Client.Events] watches who leads.
package client
