package node

import (
	"cmp"
	"context"
	"log/slog"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/transport"
)

const (
	// A quarter of the process's file descriptors, within these bounds, is never given to callers. It serves the log's
	// files, the store, gossip and the connections between nodes.
	minReservedFiles = 96
	maxReservedFiles = 512
	// minCallerFiles keeps a node reachable even if the limit is below the reserve.
	minCallerFiles = 16
	// maxPeerStrangers bounds the unauthenticated connections of the peer listener.
	maxPeerStrangers = 256
	// peerConnections bounds its authenticated connections. Package peers admits only a few for each node.
	peerConnections = 16 * core.MaxNodes
	// fewConnections is the limit below which even the default setting deserves a warning.
	fewConnections = 10_000
)

// fileLimit is the number of files that the process may have open.
type fileLimit int

// listenerLimits are the limits of a node's three listeners.
type listenerLimits struct{ http, grpc, peer transport.Limits }

// divide lowers the configured limits so that callers cannot take the file descriptors that the log needs. The gRPC
// listener, which members use, gets twice the share of the HTTP listener.
func (f fileLimit) divide(l transport.Limits) listenerLimits {
	available := max(int(f)-min(max(int(f)/4, minReservedFiles), maxReservedFiles), minCallerFiles)
	peer := l
	peer.Connections, peer.ConnectionsPerSource, peer.Strangers = peerConnections, peerConnections, min(available/8, maxPeerStrangers)
	third := (available - peer.Strangers) / 3
	return listenerLimits{http: withinShare(l, third), grpc: withinShare(l, 2*third), peer: peer}
}

// withinShare lowers a listener's limits to at most share sockets.
func withinShare(l transport.Limits, share int) transport.Limits {
	l.Strangers = cmp.Or(l.Strangers, max(1, l.Connections/4))
	if l.Connections+l.Strangers > share {
		l.Strangers = min(l.Strangers, max(1, share/5))
		l.Connections = min(l.Connections, share-l.Strangers)
		l.ConnectionsPerSource = min(l.ConnectionsPerSource, l.Connections)
	}
	return l
}

func (n *Node) listenerLimits() listenerLimits { return n.files.divide(n.limits()) }

// logFileLimit reports a file limit that allows fewer connections than configured.
func (n *Node) logFileLimit() {
	configured, actual := n.config.Limits.Connections, n.listenerLimits()
	if actual.http.Connections == configured {
		return
	}
	level := slog.LevelInfo
	if actual.grpc.Connections < min(configured, fewConnections) || configured > config.Default().Limits.Connections {
		level = slog.LevelWarn
	}
	n.logger.Log(context.Background(), level, "the limit on open files allows fewer connections than limits.connections",
		"openFiles", int(n.files), "configured", configured, "grpc", actual.grpc.Connections, "http", actual.http.Connections,
		"todo", "to serve more, raise the hard limit (ulimit -Hn, or LimitNOFILE in a systemd unit)")
}
