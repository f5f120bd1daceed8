// Package child is the process through which the Python and Node.js packages use direct mode. It runs copies for its
// parent, serves them with the HTTP API of a node, and reports the parent's exit. It holds no lease itself.
// docs/internals/direct.md describes the channel.
package child

// Command is the first argument of the process. The second is the protocol.
const Command = "serve-package"
