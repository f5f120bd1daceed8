// Package child is the process through which the Python and Node.js packages use direct mode. It runs copies for its
// parent, serves them with the HTTP API of a node, and reports the parent's exit. It holds no lease itself.
// It needs no port and no writable file, keeps the URL off its command line, and writes its warnings to standard error.
//
// The parent passes a Unix socket pair as standard input, sends the greeting of the witness protocol, and then uses the
// HTTP API as channel_unix.go describes. The headers of each request name the store, the member and the TTL.
// One more route, /contact, says at once whether the store keeps answering; see package overtime.
//
// The child reports an exit once every copy of the socket is closed and its parent process has changed. A copy renews
// only the sessions that it has opened, because it needs its own acknowledgements to resume one safely.
package child

// Command is the first argument of the process. The second is the protocol.
const Command = "serve-package"
