package peers

import (
	"net"
	"net/netip"

	"github.com/omnirelay/leadership/wire/nodepb"
)

// fallbacks returns where a peer that has connected from remote to local may be, if DNS has an old address for its name. They are
// the IP address that it states, which is right behind a sidecar proxy or source NAT, and the connection's source, which is right
// for a peer that states none or whose port is mapped.
//
// A peer that announces an IP address has no fallbacks, and they always have the announced port. Neither can be stale, and
// another one would bypass a proxy that the operator has chosen.
func fallbacks(h *nodepb.Hello, remote, local net.Addr) (addresses []string) {
	host, port, err := net.SplitHostPort(h.GetAddress())
	if _, notAnIP := netip.ParseAddr(host); err != nil || notAnIP == nil {
		return nil
	}
	stated, _ := netip.ParseAddr(h.GetIp())
	if stated.Zone() != "" { // it names an interface of the peer's machine
		stated = netip.Addr{}
	}
	for _, ip := range []netip.Addr{stated.Unmap(), ipOf(remote)} {
		// A sidecar connects from this node's own address, or from a loopback address such as 127.0.0.6.
		address := net.JoinHostPort(ip.String(), port)
		if ip.IsValid() && !ip.IsUnspecified() && address != local.String() && (!ip.IsLoopback() || ipOf(local).IsLoopback()) {
			addresses = append(addresses, address)
		}
	}
	return addresses
}

// ownIP returns the IP address that a node states on a connection from local, or "" if it knows none.
func ownIP(listenIP netip.Addr, local net.Addr) string {
	for _, ip := range []netip.Addr{listenIP.Unmap(), ipOf(local)} {
		if ip.IsValid() && !ip.IsUnspecified() {
			return ip.String()
		}
	}
	return ""
}

// ipOf returns the zero value for an address of another kind.
func ipOf(address net.Addr) netip.Addr {
	at, _ := netip.ParseAddrPort(address.String())
	return at.Addr().Unmap()
}
