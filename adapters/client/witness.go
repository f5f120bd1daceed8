package client

import (
	"context"

	"github.com/omnirelay/leadership/internal/member/witness"
)

// NoWitness is the value of [Options.Witness] that makes successors wait for the lease after a crash.
const NoWitness = witness.Off

// witnessLink is the client's connection to a shared witness. mu guards it.
type witnessLink struct {
	*common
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

// link entrusts the client's sessions to the witness. mu is held.
func (w *witnessLink) link() {
	key := w.key
	if key == "" || w.end != nil {
		return
	}
	ctx, cancel := context.WithCancel(w.ctx)
	ended := make(chan struct{})
	w.end = func() { cancel(); <-ended }
	w.tasks.Go(func() {
		defer close(ended)
		witness.Link(ctx, w.o.Witness, key, w.logger)
	})
}

// DisableWitness has the effect of [NoWitness] from now on. Call it before starting a child process that acts under
// this client's lease and could outlive it.
func (c *Client) DisableWitness() { c.witness.disable() }

func (w *witnessLink) disable() {
	w.mu.Lock()
	end := w.end
	w.key = ""
	w.mu.Unlock()
	if end != nil {
		end()
	}
}
