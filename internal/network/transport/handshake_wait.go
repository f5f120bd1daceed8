package transport

import (
	"crypto/tls"
	"net"
	"slices"
	"time"
)

// leaseHolder is an ALPN name that a client offers beside "h2" while it holds a lease. No server selects it. It is
// not authenticated, so it only moves the client ahead in the handshake queue.
const leaseHolder = "leadership-lease"

// queued returns TLS settings under which each admitted TCP connection waits for its turn after its ClientHello,
// before the server does any cryptography.
func queued(config *tls.Config) *tls.Config {
	return screened(config, func(hello *tls.ClientHelloInfo) error {
		if conn, ok := hello.Conn.(*admitted); ok {
			return conn.awaitTurn(slices.Contains(hello.SupportedProtos, leaseHolder))
		}
		return nil
	})
}

// screened returns TLS settings under which a handshake goes on only after check has returned nil.
func screened(config *tls.Config, check func(*tls.ClientHelloInfo) error) *tls.Config {
	if config == nil {
		return nil
	}
	next := config.GetConfigForClient
	config = config.Clone()
	config.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		if err := check(hello); err != nil {
			return nil, err
		}
		if next == nil {
			return nil, nil //nolint:nilnil // crypto/tls then uses config
		}
		return next(hello)
	}
	return config
}

// awaitTurn returns when the handshake may proceed. It returns an error if the connection ends first, so that no
// work is done for a client that has left. HandshakeTimeout starts again after a wait.
func (c *admitted) awaitTurn(urgent bool) error {
	v := c.visitor
	h := v.admission.handshakes.join(v.address, urgent)
	v.setHandshake(h)
	if !h.waits() {
		return nil
	}
	if err := v.allow(maxQueueTime); err != nil {
		return err
	}
	if err := c.SetDeadline(time.Time{}); err != nil { // the visitor's timer replaces the server's deadline
		return err
	}
	ahead := c.startReading()
	select {
	case <-h.ready:
	case <-ahead.done:
		if ahead.err != nil {
			return ahead.err
		}
		<-h.ready
	}
	return v.allow(v.admission.limits.HandshakeTimeout)
}

// setHandshake makes h end with the connection or its first call.
func (v *visitor) setHandshake(h *handshake) {
	v.admission.mu.Lock()
	defer v.admission.mu.Unlock()
	if v.handshake = h; v.gone {
		h.end()
	}
}

// allow sets the time that remains for the connection's first call. It fails if the connection was closed.
func (v *visitor) allow(d time.Duration) error {
	v.admission.mu.Lock()
	defer v.admission.mu.Unlock()
	if v.gone {
		return &net.OpError{Op: "read", Net: "tcp", Err: net.ErrClosed}
	}
	v.late.Reset(d)
	return nil
}

// readAhead is a read that started before anybody needed its result.
type readAhead struct {
	done chan struct{} // closed when the other fields are set
	data [1]byte
	n    int
	err  error
}

// startReading reads in the background, which is the only way to notice that the client has closed the connection.
// The next call of Read returns the result.
func (c *admitted) startReading() *readAhead {
	r := &readAhead{done: make(chan struct{})}
	c.ahead = r
	go func() {
		defer close(r.done)
		r.n, r.err = c.Conn.Read(r.data[:])
	}()
	return r
}

func (c *admitted) Read(p []byte) (int, error) {
	r := c.ahead
	if r == nil || len(p) == 0 {
		return c.Conn.Read(p)
	}
	c.ahead = nil
	<-r.done
	return copy(p, r.data[:r.n]), r.err
}
