// Package nodeenv is not for use outside this module.
// It describes the environment of a node, so that leadershiptest can run one on a virtual machine, and the backup commands can
// open its files.
package nodeenv

import (
	"context"
	"log/slog"
	"net"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/peers"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// Options collects the options of node.Start.
type Options struct {
	Logger     *slog.Logger
	Registerer prometheus.Registerer // may be nil
	Member     client.Options
	OpenStore  func(context.Context, *config.Config, *slog.Logger) (Store, error)
	Backup     func(context.Context) error

	// BootstrapCheck is the function of node.WithBootstrapCheck. It may be nil.
	BootstrapCheck func(context.Context) error

	// Witness is the process's private witness. If it is nil, the node looks for a shared one.
	Witness *witness.Private

	// ConfigFile is the file that SIGHUP reloads. The node reports grants in it that are not active. It may be empty.
	ConfigFile string

	// CountFromOne is [log.Config.CountFromOne], for leadershiptest and leaderd dev.
	CountFromOne bool

	Machine Machine
	// DialIssuer connects to token issuers. If it is nil, the node uses the real network.
	DialIssuer resolve.DialFunc
	// PowerOff stops the node at once, without a handover, when it is closed.
	PowerOff <-chan struct{}
	// OnHost receives the node's host before it runs. It may be nil.
	OnHost func(*host.Host)
}

// Store is an open external store.
type Store interface {
	host.Store
	Close() error
}

// Machine provides a node's disk, network and lease clock.
type Machine interface {
	// Check reports the settings that do not fit the machine's files and addresses.
	Check(c *config.Config) error
	OpenLog(c *config.Config, logger *slog.Logger) (Log, log.Boot, error)
	// LowOnSpace reports whether the disk of the data directory has less free space than a node keeps in reserve.
	LowOnSpace(c *config.Config) bool
	Listen(address string, http3 bool) (*transport.Dual, error)
	NewPeers(o peers.Options) (Peers, error)
	// Clock returns nil to select the operating system's clock.
	Clock() clock.Source
}

// Log is the part of raftlog.Log that a node uses.
type Log interface {
	log.Disk
	LastSession() uint64
	SetSession(id uint64) error
	Close() error
}

// Peers is the part of [peers.Peers] that a node uses.
type Peers interface {
	Send(messages []log.Message)
	SetNodes(nodes []peers.Node, removed []core.NodeID)
	Serve(l net.Listener, limits transport.Limits)
	Close()
}
