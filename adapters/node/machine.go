package node

import (
	"log/slog"

	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/peers"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/nodeconfig"
	"github.com/omnirelay/leadership/internal/nodeenv"
)

// realMachine is the [nodeenv.Machine] of every node outside leadershiptest.
type realMachine struct{}

func (realMachine) Check(c *config.Config) error { return checkFiles(c) }

func (realMachine) OpenLog(c *config.Config, logger *slog.Logger) (nodeenv.Log, log.Boot, error) {
	o := nodeconfig.LogOptions(c, c.DataDir)
	o.Logger = logger
	l, boot, err := raftlog.Open(o)
	if err != nil {
		return nil, boot, err
	}
	return l, boot, nil
}

func (realMachine) Listen(address string, http3 bool) (*transport.Dual, error) {
	if http3 {
		return transport.ListenDual(address)
	}
	return transport.ListenTCP(address)
}

func (realMachine) NewPeers(o peers.Options) (nodeenv.Peers, error) {
	p, err := peers.New(o)
	if err != nil {
		return nil, err
	}
	return p, nil
}

func (realMachine) Clock() clock.Source { return nil }
