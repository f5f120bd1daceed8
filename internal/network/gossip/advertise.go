package gossip

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"
)

const (
	// A name in advertise is resolved again after resolveEvery, or after resolveRetry while gossip waits for it.
	resolveEvery = 5 * time.Second
	resolveRetry = 500 * time.Millisecond
	// moveWithin bounds how long a member announces that it has left its former address.
	moveWithin = time.Second
)

// lookupFunc returns the IP addresses of a host.
type lookupFunc func(ctx context.Context, host string) ([]netip.Addr, error)

// resolve returns the addresses behind host:port, sorted, with IPv4 first.
func (g *Gossip) resolve(ctx context.Context, address string) ([]netip.AddrPort, error) {
	if literal, err := netip.ParseAddrPort(address); err == nil {
		return []netip.AddrPort{netip.AddrPortFrom(literal.Addr().Unmap(), literal.Port())}, nil
	}
	host, service, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, streamTimeout)
	defer cancel()
	port, err := net.DefaultResolver.LookupPort(ctx, "tcp", service)
	if err != nil {
		return nil, err
	}
	ips, err := g.lookup(ctx, host)
	if err != nil || len(ips) == 0 {
		return nil, unresolvedError{host, err}
	}
	var found []netip.AddrPort
	for _, ip := range ips {
		found = append(found, netip.AddrPortFrom(ip.Unmap(), uint16(port))) //nolint:gosec // LookupPort checks the range
	}
	slices.SortFunc(found, netip.AddrPort.Compare)
	return slices.Compact(found), nil
}

// unresolvedError reports a well-formed name that has no address now.
type unresolvedError struct {
	host  string
	cause error
}

func (e unresolvedError) Error() string {
	if e.cause == nil {
		return fmt.Sprintf("%s has no address", e.host)
	}
	return e.cause.Error()
}

// advertised returns the address to announce. It is the zero value if that is the listener's own.
func (g *Gossip) advertised(ctx context.Context) (netip.AddrPort, error) {
	if g.options.Advertise == "" {
		return netip.AddrPort{}, nil
	}
	found, err := g.resolve(ctx, g.options.Advertise)
	if err != nil {
		return netip.AddrPort{}, err
	}
	// Of several addresses, keep the current one, or else prefer the one that this member listens on.
	for _, preferred := range []string{g.Address(), g.options.Listen} {
		if at, err := netip.ParseAddrPort(preferred); err == nil && slices.Contains(found, at) {
			return at, nil
		}
	}
	return found[0], nil
}

// awaitAddress waits until advertise resolves to an address that is not announced yet. It returns false if ctx ends.
func (g *Gossip) awaitAddress(ctx context.Context) (netip.AddrPort, bool) {
	if _, err := netip.ParseAddrPort(g.options.Advertise); err == nil || g.options.Advertise == "" {
		<-ctx.Done() // only a name can change
		return netip.AddrPort{}, false
	}
	pause := g.resolveEvery
	if g.list == nil {
		pause = min(pause, resolveRetry)
	}
	for sleep(ctx, pause) {
		// A name that stops resolving says nothing about the address, so the current one stays.
		if at, err := g.advertised(ctx); err == nil && at.String() != g.Address() {
			return at, true
		}
	}
	return netip.AddrPort{}, false
}

// move starts again at another address, because memberlist cannot change that of a running member.
func (g *Gossip) move(to netip.AddrPort) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed || g.left {
		return
	}
	if old := g.list; old != nil {
		_ = old.Leave(moveWithin) // members that miss it accept the new address once they find the old one dead
		_ = old.Shutdown()        // it cannot fail
		g.setList(nil, nil)
		g.roster.clear() // the new list would never report on members that it does not know
	}
	if err := g.start(to); err != nil {
		if g.lines.Allow() {
			g.options.Logger.Warn("cannot start gossip at its new address; retrying", "address", to.String(), "error", err)
		}
		return
	}
	g.options.Logger.Info("gossip announces a new address", "advertise", g.options.Advertise, "address", to.String())
}
