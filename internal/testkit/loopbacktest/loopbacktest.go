// Package loopbacktest gives tests further source addresses on the loopback interface.
package loopbacktest

import "net"

// Dialer returns a dialer that connects from 127.0.0.n, or from 127.0.0.1 on a system that has only that address, as macOS does.
func Dialer(n byte) *net.Dialer {
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, n)}
	l, err := net.ListenTCP("tcp", from)
	if err != nil {
		return &net.Dialer{}
	}
	_ = l.Close() // nothing came in
	return &net.Dialer{LocalAddr: from}
}
