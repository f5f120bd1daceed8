package node

import (
	"cmp"
	"context"

	"github.com/omnirelay/leadership/internal/member/witness"
)

// exitWatch says how the exit of the node's process is reported.
type exitWatch struct {
	key    witness.Key // of the node's own member; empty: not reported
	socket string      // of a shared witness, or witness.Off
}

func (n *Node) newExitWatch() exitWatch {
	w := exitWatch{socket: witness.Off}
	if _, onRealMachine := n.env.Machine.(realMachine); !onRealMachine || !n.config.WitnessedExits {
		return w
	}
	if n.env.Witness != nil {
		w.key = n.env.Witness.Key
	} else if w.socket = cmp.Or(witness.Find(n.env.Member.Witness, ""), witness.Off); w.socket != witness.Off {
		w.key = witness.NewKey()
	}
	return w
}

// labels returns the labels of the own member's session.
func (w exitWatch) labels(configured map[string]string) map[string]string {
	if w.key == "" {
		return configured
	}
	return w.key.Label(configured)
}

func (n *Node) startWitness(ctx context.Context) {
	n.updateWitness()
	if n.exit.socket != witness.Off && n.config.Enabled {
		n.running.Go(func() { witness.Link(ctx, n.exit.socket, n.exit.key, n.logger) })
	}
}

// updateWitness tells a private witness the current addresses of the other nodes.
func (n *Node) updateWitness() {
	if n.env.Witness == nil {
		return
	}
	if err := n.env.Witness.SetCluster(witness.Cluster{Endpoints: n.addresses(), CA: n.config.TLS.CA}); err != nil {
		n.logger.Warn("cannot tell the witness the addresses of the other nodes", "error", err)
	}
}
