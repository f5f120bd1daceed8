// Package transport connects callers to nodes. Most applications need only [Files], which names their certificates.
//
// A [Channel] calls one node over HTTP/3, and falls back to HTTP/2. On the node, a front serves one port over both TCP
// and QUIC, within its [Limits]. Certificates prove the [Identity] of both ends, and an [Authority] issues them.
//
// All connections use TLS 1.3. Session resumption and early data are disabled, because early data can be replayed. A
// changed certificate applies from the next handshake, and does not affect open connections.
//
// # Choosing the protocol
//
// A channel uses Connect over HTTP/3, and grpc-go over HTTP/2. Per-call credentials work over both, and can inspect the
// connection with credentials.RequestInfoFromContext.
//
// The first call waits up to [DefaultFallbackAfter] for a QUIC handshake. On Linux, an ICMP port-unreachable reply ends
// that wait. The call then connects over TCP too, and uses the connection that is ready first. If that is TCP, the QUIC
// attempt ends. Later calls retry it in the background after 1 s, and that pause doubles up to a minute. After a connection has
// broken, the next call starts this procedure again.
//
// A server that is behind with its handshakes declines QUIC, except with [OnlyHTTP3]. The channel then stays on HTTP/2 for 30 to
// 60 s, unless TCP fails.
//
// After a GOAWAY, calls in progress continue. If the server had not read a call, the channel retries a unary call, and
// ends a streaming call with UNAVAILABLE. A call that the server may have seen is never sent twice.
//
// # Detecting dead peers
//
// Over TCP, a client notices a dead server process at once. Over QUIC, a call that waits for its answer notices after
// 25 ms and three round trips at best, unless ICMP is filtered. Otherwise the client notices after [ChannelOptions.DeadAfter],
// or when a restarted server sends a stateless reset. If that is too slow, lower DeadAfter, or try another node when an
// answer is late. If [AddressesHeader] has named the address and it still accepts a TCP connection, the server is slow
// rather than dead, and gets almost three times as long.
//
// A server closes a silent QUIC connection after [Limits.IdleTimeout], which leaderd derives from leaseDuration. Neither
// end counts the time in which it did not run itself, up to 5 s or three times its limit. With the default TTL, a live connection is never
// quiet for more than 0.6 s, so stateful firewalls keep it open. Over HTTP/2, the gRPC listener pings a silent caller
// after 20 s, and disconnects it after 20 s more. The HTTP listener waits 15 s and 10 s.
//
// # Flow control
//
// Over HTTP/3, gRPC buffers 32 KiB that a handler has not read, and QUIC allows 64 KiB per stream and 256 KiB per
// connection. Four unread streams can therefore stall their own connection, but never that of another caller.
package transport
