package overtime

import (
	"context"
	"net"
	"syscall"
	"time"
)

// A login takes many round trips before its caller sees an answer, so connections report their own traffic.

type dialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a dialer that calls [Contact.connected] and [Contact.Observe].
func (c *Contact) Dialer(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := c.Timed(dial)(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return c.Observe(conn), nil
	}
}

// Timed returns a dialer that only calls [Contact.connected]. gRPC sets its socket options only on a plain TCP connection.
func (c *Contact) Timed(dial dialFunc) dialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		began := time.Now()
		conn, err := dial(ctx, network, address)
		if err == nil {
			c.connected(began)
		}
		return conn, err
	}
}

// Observe returns a connection that calls [Contact.Heard] whenever it has read something.
func (c *Contact) Observe(conn net.Conn) net.Conn {
	if c == nil {
		return conn
	}
	if socket, ok := conn.(syscall.Conn); ok { // Redis's client checks idle connections through it
		return struct {
			observed
			syscall.Conn
		}{observed{conn, c}, socket}
	}
	return observed{conn, c}
}

type observed struct {
	net.Conn
	contact *Contact
}

func (o observed) Read(data []byte) (int, error) {
	n, err := o.Conn.Read(data)
	if n > 0 {
		o.contact.Heard()
	}
	return n, err
}
