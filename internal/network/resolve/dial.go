package resolve

import (
	"cmp"
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"
)

// nextAddressAfter is how long an address may take to connect before the next one is tried as well (RFC 8305).
const nextAddressAfter = 250 * time.Millisecond

// DialFunc is the type of [net.Dialer.DialContext].
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dialer returns a function that connects like d, but resolves names with [Host]. The timeout of d applies to each IP
// address, and does not include the lookup.
func Dialer(d *net.Dialer) DialFunc { return process.dialer(d.DialContext) }

// TLSDialer is like [Dialer], and also makes the TLS handshake, for which the timeout of d starts again. If config has
// no ServerName, the certificate must name the host of the address.
func TLSDialer(d *net.Dialer, config *tls.Config) DialFunc {
	return WithTLS(Dialer(d), d.Timeout, config)
}

// WithTLS adds the handshake of [TLSDialer] to any dialer. A timeout of 0 means none.
func WithTLS(dial DialFunc, timeout time.Duration, config *tls.Config) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		raw, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		if timeout > 0 {
			var cancel context.CancelFunc
			ctx, cancel = context.WithTimeout(ctx, timeout)
			defer cancel()
		}
		host, _, _ := net.SplitHostPort(address)
		settings := config.Clone()
		settings.ServerName = cmp.Or(settings.ServerName, host)
		conn := tls.Client(raw, settings)
		if err := conn.HandshakeContext(ctx); err != nil {
			_ = raw.Close()
			return nil, err
		}
		return conn, nil
	}
}

func (c *cache) dialer(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		host, isName := hostName(address)
		if !isName || !strings.HasPrefix(network, "tcp") {
			return dial(ctx, network, address)
		}
		ips, err := c.host(ctx, host)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: network, Err: err}
		}
		_, port, _ := net.SplitHostPort(address)
		return FirstConnection(ctx, ips, func(ctx context.Context, ip netip.Addr) (net.Conn, error) {
			return dial(ctx, network, net.JoinHostPort(ip.String(), port))
		}, func(spare net.Conn) { _ = spare.Close() })
	}
}

// mixFamilies moves an address of the other family to the second place, because a whole family may be unreachable.
func mixFamilies(ips []netip.Addr) []netip.Addr {
	other := slices.IndexFunc(ips, func(ip netip.Addr) bool { return ip.Is4() != ips[0].Is4() })
	if other < 2 {
		return ips
	}
	return slices.Concat(ips[:1], ips[other:other+1], ips[1:other], ips[other+1:])
}

// FirstConnection tries the next address whenever one fails or is slow. If all fail, it returns the first error. It passes any
// connection that comes too late to discard.
func FirstConnection[C any](ctx context.Context, ips []netip.Addr, dial func(context.Context, netip.Addr) (C, error), discard func(C)) (none C, _ error) {
	type result struct {
		conn C
		err  error
	}
	ips = mixFamilies(ips)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	attempt := func(ip netip.Addr) {
		conn, err := dial(ctx, ip)
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				discard(conn)
			}
		}
	}
	var first error
	for started, failed := 0, 0; failed < len(ips); {
		var slow <-chan time.Time
		if started < len(ips) {
			go attempt(ips[started])
			started, slow = started+1, time.After(nextAddressAfter)
		}
		select {
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			first, failed = cmp.Or(first, r.err), failed+1
		case <-slow:
		}
	}
	return none, first
}
