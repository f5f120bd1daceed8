package direct

import (
	"context"
	"crypto/rand"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

// Protocol returns the protocol version whose rules the registry follows.
func (c *Copy) Protocol() (version uint32) {
	c.host.View(func(g *registry.Registry, _ replica.Status) { version = g.RulesVersion() })
	return version
}

// Outdated reports whether the registry is below [registry.OldestServed]. Only an [Options.Observer] has such a registry.
func (c *Copy) Outdated() (is bool) {
	c.host.View(func(g *registry.Registry, _ replica.Status) { is = g.Outdated() })
	return is
}

// Upgrade raises the registry to the newest protocol of this release. Copies of earlier releases stop when they read that.
// An outdated registry is raised only once those that hold a session have stopped.
func (c *Copy) Upgrade(ctx context.Context) error {
	command := registry.ActivateCommand(registry.ProtocolVersion)
	command.RequestId, command.Actor = rand.Text(), actor("")
	c.host.View(func(g *registry.Registry, _ replica.Status) { command.Base = g.Revision() })
	_, err := c.host.Do(ctx, command)
	if s := c.status(); err != nil && s.NotReadyCode == log.AwaitsRaise {
		return core.Refuse(core.CodeUnavailable, "%s", s.NotReadyReason)
	}
	return err
}
