package client

import (
	"context"

	"github.com/omnirelay/leadership/internal/witness"
)

// NoWitness is the value of [Options.Witness] that makes successors wait for the lease after a crash.
const NoWitness = witness.Off

// witnessLink is the client's connection to a shared witness. Client.mu guards it.
type witnessLink struct {
	key witness.Key // empty: no witness is used
	end func()      // returns when the witness can no longer report; nil: not linked yet
}

// findWitness sets Witness to the socket to use, or to "" for none.
func (o *Options) findWitness(inClusterFile string) {
	if o.Dial == nil || o.Witness != "" {
		o.Witness = witness.Find(o.Witness, inClusterFile)
	}
}

// newExitKey creates the key for the witness, if there is one, and adds its digest to the session's labels.
func (o *Options) newExitKey() witness.Key {
	if o.Witness == "" {
		return ""
	}
	key := witness.NewKey()
	o.Labels = key.Label(o.Labels)
	return key
}

// linkWitness entrusts the client's sessions to the witness. mu is held.
func (c *Client) linkWitness() {
	key := c.witness.key
	if key == "" || c.witness.end != nil {
		return
	}
	ctx, cancel := context.WithCancel(c.ctx)
	ended := make(chan struct{})
	c.witness.end = func() { cancel(); <-ended }
	c.tasks.Go(func() {
		defer close(ended)
		witness.Link(ctx, c.o.Witness, key, c.logger)
	})
}

// DisableWitness has the effect of [NoWitness] from now on. Call it before starting a child process that acts under
// this client's lease and could outlive it.
func (c *Client) DisableWitness() {
	c.mu.Lock()
	end := c.witness.end
	c.witness.key = ""
	c.mu.Unlock()
	if end != nil {
		end()
	}
}
