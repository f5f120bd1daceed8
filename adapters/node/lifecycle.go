package node

import (
	"context"
	"log/slog"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/internal/buildinfo"
)

// HandoverTimeout bounds the handover in [Node.Close]. Scopes that remain fail over when the node's lease expires.
const HandoverTimeout = 10 * time.Second

// Start starts a node and returns once it listens. The context bounds only the start; call [Node.Close] to stop the node.
func Start(ctx context.Context, c *config.Config, opts ...Option) (*Node, error) {
	o := options{logger: slog.Default()}
	for _, apply := range opts {
		apply(&o)
	}
	o.logger = o.logger.With("node", c.NodeID)
	n, err := newNode(ctx, c, o)
	if err != nil {
		return nil, err
	}
	if err := n.start(); err != nil {
		return nil, err
	}
	n.logger.Info("started", "http", c.Listeners.HTTP, "grpc", c.Listeners.GRPC, "peer", c.Listeners.Peer, "version", buildinfo.Version())
	go n.supervise()
	return n, nil
}

// supervise stops the node when a part of it fails or Close is called.
func (n *Node) supervise() {
	defer close(n.done)
	defer n.close()
	select {
	case n.err = <-n.failed:
		return
	case <-n.closing:
	}
	n.logger.Info("handing over")
	n.front.api.DismissMembers() // members go to other nodes while this one still leads
	ctx, cancel := context.WithTimeout(context.Background(), HandoverTimeout)
	defer cancel()
	if err := n.host.Shutdown(ctx); err != nil {
		n.logger.Warn("the handover did not finish; the remaining scopes fail over when this node's lease expires", "error", err)
	} else {
		n.leaveGossip() // a node that left while its lease was valid would look like a failed leader
	}
	n.logger.Info("stopped")
}

// Close hands over the node's scopes and the registrar role, stops the node, and returns [Node.Err].
func (n *Node) Close() error {
	n.closeOnce.Do(func() { close(n.closing) })
	<-n.done
	return n.err
}

// Done is closed when the node has stopped.
func (n *Node) Done() <-chan struct{} { return n.done }

// Err returns the failure that stopped the node. It is nil while the node runs and after an orderly stop.
func (n *Node) Err() error {
	select {
	case <-n.done:
		return n.err
	default:
		return nil
	}
}
