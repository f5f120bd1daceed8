package main

import (
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// pingerCommand makes this program exchange a few bytes over TLS as often as an idle member renews, and do nothing else.
// Its arguments are the server's address and name, and the files of the CA, the certificate and the key.
const pingerCommand = "ping"

// pingBytes is about the size of a keepalive.
const pingBytes = 40

// startPinger adds the floor of an idle member in Go. The echo is late, as an acknowledgement is, so it needs its own wake-up.
func (d *idleBench) startPinger(c *oursCluster, program string) {
	node := c.Nodes[0].ID
	l := value(tls.Listen("tcp", net.JoinHostPort(host, "0"), value(transport.LoadCertificates(c.files(node), nil)).Server(transport.Required)))
	d.cleanup = append(d.cleanup, func() { _ = l.Close() })
	go func() {
		conn, err := l.Accept()
		for message := make([]byte, pingBytes); err == nil; { // the client reports a failure
			if _, err = io.ReadFull(conn, message); err == nil {
				time.Sleep(5 * time.Millisecond)
				_, err = conn.Write(message)
			}
		}
	}()
	files := c.files("read")
	d.lead(theMachine, "Go", held, program, pingerCommand, l.Addr().String(), node, files.CA, files.Cert, files.Key)
}

func pingUntilKilled(address, node string, files transport.Files) {
	conn, message := value(tls.Dial("tcp", address, value(transport.LoadCertificates(files, nil)).Client(node))), make([]byte, pingBytes)
	fmt.Print(held)
	for range time.Tick(core.KeepaliveInterval(idleTTL * time.Second)) {
		value(conn.Write(message))
		value(io.ReadFull(conn, message))
	}
}
