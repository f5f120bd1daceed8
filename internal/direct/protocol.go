package direct

import (
	"context"
	"crypto/rand"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Protocol returns the protocol version whose rules the registry follows.
func (c *Copy) Protocol() (version uint32) {
	c.host.View(func(g *registry.Registry, _ replica.Status) { version = g.RulesVersion() })
	return version
}

// Upgrade raises the registry to the newest protocol of this release. Copies of earlier releases stop when they read that.
func (c *Copy) Upgrade(ctx context.Context) error {
	command := &logpb.Command{
		RequestId: rand.Text(), Actor: actor(""),
		Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}},
	}
	c.host.View(func(g *registry.Registry, _ replica.Status) { command.Base = g.Revision() })
	_, err := c.host.Do(ctx, command)
	return err
}

// link is the copy as its client sees it.
type link struct {
	*Copy
	longJobs bool // the application has left the TTL to the copy
}

// JobTTL is part of copylink.Copy. Before protocol 6 a long lease would only make every restart of the store cost more.
func (l link) JobTTL() (ttl time.Duration) {
	l.host.View(func(g *registry.Registry, _ replica.Status) {
		if l.longJobs && g.KeepsLeases() {
			ttl = core.DirectJobTTL
		}
	})
	return ttl
}

// StandBy is part of copylink.Copy.
func (l link) StandBy(on bool) { l.store.conn.standBy(on) }
