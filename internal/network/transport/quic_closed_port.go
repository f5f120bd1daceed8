package transport

import (
	"context"
	"errors"
	"net"
	"syscall"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

// When a server's process dies, its kernel ends the TCP connections, but a QUIC connection only falls silent. A client that waits
// for an answer and receives nothing therefore asks that kernel whether the port is open. A slow server only has to drop one byte.

// maxAckDelay is how long a QUIC server may hold back an acknowledgement (RFC 9000, section 18.2).
const maxAckDelay = 25 * time.Millisecond

// watchCall must be called before a request is sent, and its result when the answer has begun. The pauses between its checks double.
func (c *quicConn) watchCall() (answered func()) {
	stats := c.quic.ConnectionStats()
	received, first := stats.PacketsReceived, 2*stats.SmoothedRTT+maxAckDelay
	silent := func() bool { return c.quic.ConnectionStats().PacketsReceived == received }
	waiting, stop := context.WithCancel(context.Background())
	late := time.AfterFunc(first, func() {
		for pause := first; ; pause *= 2 {
			if silent() && c.probing.TryLock() {
				// Anybody can forge ICMP, so it never ends a connection that answers.
				if portIsClosed(c.quic.RemoteAddr(), first) && silent() {
					_ = c.quic.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "the server's port is closed")
				}
				c.probing.Unlock()
			}
			if received = c.quic.ConnectionStats().PacketsReceived; !backoff.Sleep(waiting, pause) {
				return
			}
		}
	})
	return func() { late.Stop(); stop() }
}

// portIsClosed reports whether a datagram brings an ICMP port-unreachable reply in time.
func portIsClosed(address net.Addr, within time.Duration) bool {
	to, _ := address.(*net.UDPAddr)
	socket, err := net.DialUDP("udp", nil, to)
	if err != nil {
		return false
	}
	defer func() { _ = socket.Close() }()
	_ = socket.SetDeadline(time.Now().Add(within)) // it fails only on a closed socket
	notQUIC := []byte{0}
	if _, err = socket.Write(notQUIC); err == nil {
		_, err = socket.Read(notQUIC)
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}
