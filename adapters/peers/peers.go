// Package peers carries messages between the nodes of a cluster.
//
// Each node opens one TCP connection with mutual TLS to every other node, and sends length-prefixed messages on it
// (node.proto). This uses less CPU than gRPC or QUIC. A snapshot gets its own connection, so that heartbeats do not
// wait behind it. Any message may be lost, and the layers above retry. Missing audit records are fetched on separate
// connections (audit.proto).
package peers

import (
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"sync"
	"time"

	"go.etcd.io/raft/v3/raftpb"
	"golang.org/x/time/rate"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/wire/nodewire"
)

// protocol is what nodes agree on in their TLS handshake.
const protocol = "leadership-node/1"

const (
	// maxPeers bounds the nodes that are connected to: those there may be, and former ones that are not
	// known to be gone.
	maxPeers = 2 * core.MaxNodes
	// maxGreeting bounds a Hello and an Answer, in bytes.
	maxGreeting = 4 << 10
	// answerEvery is how often the receiving end shows that it is still there.
	answerEvery = 5 * time.Second
)

// Node is a node of the cluster.
type Node struct {
	ID      core.NodeID
	Name    string // in its certificate
	Address string // host:port of its peer listener
}

// Options are the settings of Peers. All but ListenIP are required.
type Options struct {
	ClusterID string
	Self      core.NodeID
	// Nodes are those of the configuration. The address of Self, if it is among them, is told to the others.
	Nodes []Node
	// ListenIP is the IP address of this node's peer listener, unless that listens on all of them.
	ListenIP netip.Addr
	// Open admits unknown nodes whose name gives their id: they may have been added since.
	Open         bool
	Certificates *Certificates
	// Deliver takes checked messages that arrived together. Like the next two it is called from several
	// goroutines and must not block.
	Deliver func(...corelog.Message)
	// Unreachable tells that messages to a node were dropped: its connection is down, or it takes them too
	// slowly. It is repeated while that lasts, at most every 50 ms. It is also called after the last message of a
	// node whose connections to this one have ended.
	Unreachable func(core.NodeID)
	// Removed tells that another node refuses this one because it was removed from the cluster.
	Removed func()
	Logger  *slog.Logger
}

// Peers exchanges messages with the other nodes.
type Peers struct {
	o        Options
	dialer   func(*net.Dialer) resolve.DialFunc
	address  string        // of this node; empty: unknown
	warnings *rate.Limiter // of log lines that others can cause without end

	mu       sync.RWMutex
	outbound map[core.NodeID]*outbound
	inbound  map[core.NodeID][]net.Conn // oldest first
	known    map[core.NodeID]Node       // as configuration or registry said last
	removed  map[core.NodeID]bool
	audit    AuditPages // nil until ServeAudit

	ctx    context.Context
	cancel context.CancelFunc
	tasks  sync.WaitGroup
}

// New starts connecting to the other nodes.
func New(o Options) (*Peers, error) { return newPeers(o, resolve.Dialer) }

func newPeers(o Options, dialer func(*net.Dialer) resolve.DialFunc) (*Peers, error) {
	if id := o.Certificates.Identity(); id.Kind != transport.KindNode || id.Cluster != o.ClusterID {
		return nil, fmt.Errorf("certificates: the certificate identifies %s of cluster %q; use a node certificate of cluster %q", id, id.Cluster, o.ClusterID)
	}
	p := &Peers{
		o: o, dialer: dialer, warnings: rate.NewLimiter(1, 10),
		outbound: map[core.NodeID]*outbound{}, inbound: map[core.NodeID][]net.Conn{}, known: map[core.NodeID]Node{}, removed: map[core.NodeID]bool{},
	}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	for _, n := range o.Nodes {
		if n.ID == o.Self {
			p.address = n.Address
		}
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.learn(configured, o.Nodes)
	return p, nil
}

// SetNodes takes the nodes that the registry knows, and those that were removed. The registry's addresses are tried
// in addition to the configured ones and to those that the nodes announce. Connections of removed nodes end; the next
// ones are refused, which tells them.
func (p *Peers) SetNodes(nodes []Node, removed []core.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, id := range removed {
		p.removed[id] = true
		if out := p.outbound[id]; out != nil {
			out.cancel()
			delete(p.outbound, id)
		}
		for _, conn := range p.inbound[id] {
			_ = conn.Close()
		}
	}
	p.learn(recorded, nodes)
}

// learn notes the names and addresses of nodes. mu is held.
func (p *Peers) learn(from source, nodes []Node) {
	for _, n := range nodes {
		if n.ID != p.o.Self && n.Name != "" && !p.removed[n.ID] {
			p.known[n.ID] = n
			p.connect(from, n)
		}
	}
}

// connect adds an address of a node, and begins to connect to a node that had none. mu is held.
func (p *Peers) connect(from source, n Node, fallbacks ...string) {
	switch out := p.outbound[n.ID]; {
	case p.ctx.Err() != nil, !usable(n.Address):
	case out != nil && out.name == n.Name:
		out.route.learn(from, n.Address, fallbacks...)
	case out == nil && len(p.outbound) >= maxPeers:
		p.warn("cannot connect to a node: the peer limit is reached", "peer", n.Name, "most", maxPeers)
	default:
		if out != nil {
			out.cancel()
		}
		p.outbound[n.ID] = p.startOutbound(from, n, fallbacks)
	}
}

// Send hands messages over for sending and never blocks. What cannot be sent is dropped, and its receiver
// reported as unreachable. A snapshot is encoded later: it must not be modified any more.
func (p *Peers) Send(messages []corelog.Message) {
	now := time.Now()
	p.mu.RLock()
	defer p.mu.RUnlock()
	for i := range messages {
		m := &messages[i]
		switch out := p.outbound[m.To]; {
		case out == nil || m.From != p.o.Self:
			p.warn("message dropped: the recipient's address is unknown", "from", m.From, "to", m.To)
		case m.Raft.GetType() == raftpb.MsgSnap:
			out.putSnapshot(*m)
		default:
			if encoded, err := nodewire.EncodeMessage(m); err != nil {
				p.o.Logger.Error("message dropped: other nodes would refuse it", "to", m.To, "error", err)
			} else if out.messages.put(encoded, now) > 0 {
				out.unreachable()
			}
		}
	}
}

func (p *Peers) warn(what string, args ...any) {
	if p.warnings.Allow() {
		p.o.Logger.Warn(what, args...)
	}
}

// Close ends the connections to other nodes, waits for that, and makes Serve return.
func (p *Peers) Close() {
	p.mu.Lock() // nobody begins a connection from now on
	p.cancel()
	p.mu.Unlock()
	p.tasks.Wait()
}
