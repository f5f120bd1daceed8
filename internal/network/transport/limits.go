package transport

import (
	"cmp"
	"time"
)

// Limits bound what callers can take from one listener, TCP and UDP together. A
// zero field stands for its default.
type Limits struct {
	// Connections are the places for callers who proved who they are,
	// ConnectionsPerSource of them for one source: an IPv4 address, or a /64 of IPv6. Who
	// comes beyond either stays among the strangers. Defaults 16,384 and 12,288.
	Connections          int
	ConnectionsPerSource int
	// Strangers are the places for all others. When they are taken, a newcomer ends the
	// oldest connection of the source that holds most of them. Default: a quarter of
	// Connections.
	Strangers int
	// Streams are the calls of one connection at the same time. Default 100.
	Streams int
	// HandshakeTimeout is how long a connection may take until its first call. It starts
	// again when the connection leaves the handshake queue. Default 5 s.
	HandshakeTimeout time.Duration
	// FreeHandshakes is how many QUIC handshakes a second may begin before callers
	// must first show that they receive at the address they send from. Default 100.
	FreeHandshakes int
	// IdleTimeout is the silence after which the other end of a connection counts as
	// dead. It must be below the TTL of the leases that hang on connections, so that a
	// dead member's stream is gone before its session is. A live end is asked after about a third
	// of it. QUIC only: on TCP the kernel tells of a process that was killed, and a
	// machine that vanished is asked after some seconds. A caller that only follows events gets
	// almost three times as long. Default 1.5 s.
	IdleTimeout time.Duration
	// UnusedTimeout is how long a connection may stand without a call. Default 1 min.
	UnusedTimeout time.Duration
	// WriteTimeout is how long a reader may take for one message. Default 5 s.
	WriteTimeout time.Duration
	// MessageBytes is the size of a gRPC request message. Default 64 KiB.
	MessageBytes int
	// HeaderBytes is the size of a request's header. Default 16 KiB.
	HeaderBytes int
}

// withDefaults fills what is zero.
func (l Limits) withDefaults() Limits {
	l.Connections = cmp.Or(l.Connections, 16_384)
	l.ConnectionsPerSource = cmp.Or(l.ConnectionsPerSource, min(12_288, l.Connections))
	l.Strangers = cmp.Or(l.Strangers, max(1, l.Connections/4))
	l.Streams = cmp.Or(l.Streams, 100)
	l.FreeHandshakes = cmp.Or(l.FreeHandshakes, 100)
	l.MessageBytes = cmp.Or(l.MessageBytes, 64<<10)
	l.HeaderBytes = cmp.Or(l.HeaderBytes, 16<<10)
	l.HandshakeTimeout = cmp.Or(l.HandshakeTimeout, 5*time.Second)
	l.IdleTimeout = cmp.Or(l.IdleTimeout, 1500*time.Millisecond)
	l.UnusedTimeout = cmp.Or(l.UnusedTimeout, time.Minute)
	l.WriteTimeout = cmp.Or(l.WriteTimeout, 5*time.Second)
	return l
}
