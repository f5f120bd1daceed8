package main

import (
	"crypto/tls"
	"net"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// bareHandshakes returns how long this machine needs for n TCP connections with mutual TLS, and nothing else. Both ends
// are in this process, and use the cluster's certificates.
func (o *oursCluster) bareHandshakes(n int) time.Duration {
	node := o.Nodes[0].ID
	server := value(transport.LoadCertificates(o.files(node), nil)).Server(transport.Required)
	server.GetConfigForClient = nil // it would check the files for each handshake
	client := value(transport.LoadCertificates(o.files("read"), nil)).Client(node)
	l := value(net.Listen("tcp", net.JoinHostPort(host, "0")))
	defer func() { _ = l.Close() }()
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			go func() {
				_, _ = tls.Server(c, server).Write([]byte{1}) // the client reports a failure
				_ = c.Close()
			}()
		}
	}()
	began := time.Now()
	each(n, 16, func(int) {
		c := value(tls.Dial("tcp", l.Addr().String(), client))
		value(c.Read(make([]byte, 1)))
		_ = c.NetConn().Close()
	})
	return time.Since(began)
}
