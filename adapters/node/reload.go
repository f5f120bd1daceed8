package node

import (
	"github.com/omnirelay/leadership/adapters/config"
)

// Reload applies the settings of c that can change while the node runs, and logs which others need a restart. After an
// error, the previous settings stay active. Certificates and keys need no Reload: they are read when their files change.
func (n *Node) Reload(c *config.Config) error {
	c, err := complete(c, n.env.Machine)
	if err != nil {
		return err
	}
	n.reloading.Lock()
	defer n.reloading.Unlock()
	if n.stopping.Err() != nil {
		return n.stopError()
	}
	next := n.active.Reloaded(c)
	if err := n.front.gate.Authenticator.Set(accessOptions(&next, n.logger)); err != nil {
		return err
	}
	n.front.gate.Limiter.Set(accessLimits(&next))
	n.logger.Info("configuration reloaded", "inForce", next.Changed(&n.active), "takeARestart", c.Changed(&next))
	n.active = next
	return nil
}
