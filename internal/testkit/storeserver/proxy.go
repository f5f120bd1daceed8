//go:build unix

package storeserver

import "github.com/omnirelay/leadership/internal/testkit/faultproxy"

// Proxy injects network faults between a server and its clients.
type Proxy struct{ *faultproxy.Proxy }

// NewProxy listens on a free loopback port and forwards to target, host:port.
func NewProxy(target string) (*Proxy, error) {
	p, err := faultproxy.New(target)
	if err != nil {
		return nil, err
	}
	return &Proxy{p}, nil
}
