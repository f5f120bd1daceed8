package peers

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/encoding/protodelim"
	"google.golang.org/protobuf/encoding/protowire"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/nodepb"
	"github.com/omnirelay/leadership/wire/nodewire"
)

// maxInbound connections of one node are served at once: its two, one for audit records, and those whose end has not been noticed
// yet. One more ends the oldest.
const maxInbound = 8

var errRemoved = errors.New("this node was removed from the cluster, and its name is never used again")

// Serve receives from other nodes until Peers or l is closed, and then ends their connections.
func (p *Peers) Serve(l net.Listener, limits Limits) {
	l = transport.Limit(l, limits)
	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, cancel := context.WithCancel(p.ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = l.Close() })
	config := p.o.Certificates.Server(transport.Required, protocol, auditProtocol)
	for {
		switch conn, err := l.Accept(); {
		case errors.Is(err, net.ErrClosed):
			return
		case err != nil: // such as too many open files
			p.warn("no connection accepted", "error", err)
			time.Sleep(transport.MinReconnect)
		default:
			serving.Go(func() { p.serve(ctx, tls.Server(conn, config)) })
		}
	}
}

// serve receives on one connection. The listener ends one that is not admitted in time.
func (p *Peers) serve(ctx context.Context, conn *tls.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = conn.NetConn().Close() })
	from, in, err := p.admit(ctx, conn)
	if transport.HungUp(err) {
		return
	}
	if err != nil {
		p.warn("connection refused", "remote", conn.RemoteAddr().String(), "error", err)
		_, _ = protodelim.MarshalTo(conn, &nodepb.Answer{Refusal: err.Error(), Removed: errors.Is(err, errRemoved)})
		return
	}
	defer p.leave(from, conn.NetConn())
	transport.ProveConn(conn.NetConn())
	if conn.ConnectionState().NegotiatedProtocol == auditProtocol {
		p.serveAudit(conn, in)
		return
	}
	go func() {
		defer cancel()
		for ctx.Err() == nil {
			if _, err := protodelim.MarshalTo(conn, &nodepb.Answer{}); err != nil {
				return
			}
			select {
			case <-ctx.Done():
			case <-time.After(answerEvery):
			}
		}
	}()
	go func() {
		if err := p.awaitRevocation(ctx, conn); err != nil {
			p.warn("connection closed", "remote", conn.RemoteAddr().String(), "error", err)
			cancel()
		}
	}()
	var broken net.Error
	if err := p.receive(from, in); !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF) && !errors.As(err, &broken) {
		p.o.Logger.Error("connection ended: a message is malformed", "peer", from, "error", err)
	}
}

// admit reads the hello and holds it against the certificate: a node speaks only as itself, and only to whom
// it means.
func (p *Peers) admit(ctx context.Context, conn *tls.Conn) (core.NodeID, *bufio.Reader, error) {
	if err := conn.HandshakeContext(ctx); err != nil {
		return 0, nil, err
	}
	in, h := bufio.NewReaderSize(conn, 32<<10), &nodepb.Hello{}
	if err := (protodelim.UnmarshalOptions{MaxSize: maxGreeting}).UnmarshalFrom(in, h); err != nil {
		return 0, nil, fmt.Errorf("hello: %w", err)
	}
	id, err := transport.PeerIdentity(conn.ConnectionState())
	if err == nil {
		err = transport.ExpectNode(id, p.o.ClusterID, "")
	}
	switch {
	case err != nil:
	case h.GetClusterId() != p.o.ClusterID:
		err = fmt.Errorf("hello.cluster_id: the caller expects cluster %q, but this is %q", h.GetClusterId(), p.o.ClusterID)
	case core.NodeID(h.GetTo()) != p.o.Self:
		err = fmt.Errorf("hello.to: the caller expects node %d, but this is node %d: check the addresses", h.GetTo(), p.o.Self)
	default:
		err = p.enter(Node{ID: core.NodeID(h.GetFrom()), Name: id.Name, Address: h.GetAddress()}, conn.NetConn(), fallbacks(h, conn.RemoteAddr(), conn.LocalAddr())...)
	}
	return core.NodeID(h.GetFrom()), in, err
}

// enter counts a connection until leave, if the node with this name may speak under this id.
func (p *Peers) enter(n Node, conn net.Conn, fallbacks ...string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch known, is := p.known[n.ID]; {
	case p.removed[n.ID]:
		return errRemoved
	case n.ID == p.o.Self || !is && !(p.o.Open && registry.NodeIDOf(n.Name) == n.ID):
		return fmt.Errorf("hello.from: node %d is not a peer of this node", n.ID)
	case is && n.Name != known.Name:
		return fmt.Errorf("hello.from: node/%s may not identify itself as node %d, which is node/%s", n.Name, n.ID, known.Name)
	}
	if all := p.inbound[n.ID]; len(all) == maxInbound {
		_ = all[0].Close()
		p.inbound[n.ID] = all[1:]
	}
	p.inbound[n.ID] = append(p.inbound[n.ID], conn)
	p.connect(announced, n, fallbacks...)
	if out := p.outbound[n.ID]; out != nil {
		signal(out.called)
	}
	return nil
}

// leave reports the end of a node's last connection. The outbound side may have noticed a death sooner, but a message that is
// delivered after its report would look like a sign of life.
func (p *Peers) leave(from core.NodeID, conn net.Conn) {
	if p.forget(from, conn) && p.ctx.Err() == nil {
		p.o.Unreachable(from)
	}
}

func (p *Peers) forget(from core.NodeID, conn net.Conn) (wasLast bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.inbound[from] = slices.DeleteFunc(p.inbound[from], func(c net.Conn) bool { return c == conn })
	if out := p.outbound[from]; out != nil && len(p.inbound[from]) == 0 {
		out.route.dropFallbacks()
	}
	return len(p.inbound[from]) == 0
}

// receive delivers what arrives, up to the first error.
func (p *Peers) receive(from core.NodeID, in *bufio.Reader) error {
	var together []corelog.Message
	for {
		m, err := nodewire.ReadMessage(in)
		switch {
		case err != nil:
			return err
		case m.From != from:
			return fmt.Errorf("from: node %d sent a message as node %d", from, m.From)
		case m.To != p.o.Self:
			return fmt.Errorf("to: the message is for node %d, but this is node %d", m.To, p.o.Self)
		}
		together = append(together, m)
		buffered, _ := in.Peek(in.Buffered())
		if _, n := protowire.ConsumeBytes(buffered); n < 0 { // the next one has not arrived whole
			p.o.Deliver(together...)
			together = nil
		}
	}
}
