// Package node runs a whole node of a cluster inside a Go program, so that the processes of a service can elect
// leaders among themselves. It is what leaderd serve runs.
//
// [Start] starts a node, [Node.Run] campaigns for scopes and [Node.Events] watches them. [Node.Close] hands over and
// stops the node. The package installs no signal handlers and keeps no global state, so a process may run several nodes.
//
// A program that uses a separate cluster needs only the SDK, package [github.com/omnirelay/leadership/adapters/client].
package node
