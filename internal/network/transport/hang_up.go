package transport

import (
	"context"
	"io"
	"net"
	"time"
)

// hangUpAfter lets a refusal reach the caller first.
const hangUpAfter = 250 * time.Millisecond

// HangUp closes the connection of the call with this context in a moment. It does nothing unless a front serves the call.
func HangUp(ctx context.Context) {
	if v := visitorOf(ctx); v != nil && !v.hungUp.Swap(true) {
		time.AfterFunc(hangUpAfter, v.end)
	}
}

// maxLingerBytes is more than a caller sends before it reads.
const maxLingerBytes = 128 << 10

// linger reports whether it has taken over closing a connection whose handshake may have failed. In TLS 1.3 the caller is
// already sending by then. Closing at once would reset the connection, and the caller would see a broken pipe instead of
// the alert that says why its certificate was refused. The connection keeps its slot meanwhile, and can lose it as usual.
func (c *admitted) linger() bool {
	v := c.visitor
	v.admission.mu.Lock()
	defer v.admission.mu.Unlock()
	if _, isTCP := c.LocalAddr().(*net.TCPAddr); !isTCP || v.handshake == nil || v.gone || v.called.Load() {
		return false
	}
	if !v.hungUp.Swap(true) {
		v.handshake.end()
		late := time.AfterFunc(hangUpAfter, v.end)
		go func() {
			_, _ = io.CopyN(io.Discard, c.Conn, maxLingerBytes) // until either end closes
			late.Stop()
			v.end()
			v.leave()
		}()
	}
	return true
}
