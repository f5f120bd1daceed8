package overtime

// Public packages set these functions when they are initialized, which keeps overtime out of their API.
var (
	// OfClient returns the contact of a *client.Client.
	OfClient func(client any) *Contact
	// EndWait keeps a job of a *client.Client that watches a scope from taking it. It reports whether the client has won the
	// scope, or may yet win it with its first try or a request that is under way.
	EndWait func(client any, scope string) (mayWin bool)
	// HasWon reports whether a take of a *client.Client has won a scope.
	HasWon func(client any, scope string) bool
	// ObserveChannel changes a *transport.ChannelOptions, so that its channel reports the progress of handshakes to c.
	ObserveChannel func(options any, c *Contact)
)
