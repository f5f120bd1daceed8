package transport

import "time"

// Bounds of every connection.
const (
	// A failover waits for a reconnect, so it is tried again soon.
	MinReconnect = 50 * time.Millisecond
	MaxReconnect = 500 * time.Millisecond
	// pingInterval is how often a client asks a silent server: the least that grpc allows.
	pingInterval = 10 * time.Second
	// serverPingEvery is after how long a silent caller is asked, and how long it has to
	// answer. Longer than DefaultDeadAfter: a server only clears away behind a dead caller. And long
	// enough for callers that are only overloaded, who would all come back with a handshake.
	serverPingEvery = 20 * time.Second
	// replyWindow is how much may be under way to a client: 40 MiB a second
	// at 100 ms round trip. A window that adapts would cost two more frames for each message.
	replyWindow = 4 << 20
	// packetBytes is the largest UDP payload sent: the size that QUIC requires of every path. quic-go never lowers a
	// size that it has discovered, so on a path that narrows, pings would keep alive a connection that delivers no data.
	packetBytes = 1200
)
