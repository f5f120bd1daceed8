package node

import (
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/network/transport"
)

func (n *Node) listen() (err error) {
	at, listen := n.config.Listeners, n.env.Machine.Listen
	if n.peerListener, err = listen(at.Peer, false); err != nil {
		return notListening("listeners.peer", err)
	}
	if n.httpListener, err = listen(at.HTTP, at.HTTP3); err != nil {
		return notListening("listeners.http", err)
	}
	if n.grpcListener, err = listen(at.GRPC, at.HTTP3); err != nil {
		return notListening("listeners.grpc", err)
	}
	return nil
}

// notListening says what to do about a listener that cannot be opened.
func notListening(key string, err error) error {
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("%s: %w; stop the program that uses this port, or configure another port", key, err)
	}
	return fmt.Errorf("%s: %w", key, err)
}

// Listeners returns the addresses that the node listens on, with the actual port wherever port 0 was configured.
func (n *Node) Listeners() config.Listeners {
	at := n.config.Listeners
	return config.Listeners{HTTP: bound(at.HTTP, n.httpListener), GRPC: bound(at.GRPC, n.grpcListener), Peer: bound(at.Peer, n.peerListener), HTTP3: at.HTTP3}
}

func bound(configured string, l *transport.Dual) string {
	if strings.HasSuffix(configured, ":0") {
		return l.Addr()
	}
	return configured
}
