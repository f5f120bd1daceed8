package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/gossip"
	"github.com/omnirelay/leadership/adapters/host"
	"github.com/omnirelay/leadership/adapters/peers"
	"github.com/omnirelay/leadership/adapters/raftlog"
	"github.com/omnirelay/leadership/adapters/telemetry"
	"github.com/omnirelay/leadership/adapters/transport"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/nodeconfig"
)

// Node is a running node of a cluster.
type Node struct {
	config       *config.Config
	logger       *slog.Logger
	certificates *transport.Certificates
	log          *raftlog.Log
	store        *lateStore // nil: the registry is kept by raft
	host         *host.Host
	peers        *peers.Peers
	metrics      *telemetry.Metrics
	front        *front
	gossip       *gossip.Gossip // nil: this node does not gossip

	wasReady bool                // since it started
	sessions chan core.SessionID // to be remembered for a later life
	failed   chan error          // the first thing that ended by itself
	cancel   context.CancelFunc
	running  sync.WaitGroup

	reloading sync.Mutex
	active    config.Config // config with the reloaded settings

	closeOnce sync.Once
	closing   chan struct{} // closed by Close
	done      chan struct{} // closed when everything has stopped
	err       error         // set before done is closed
}

// newNode opens the log and wires the parts. Nothing listens yet. An error of it or of start ends the
// process, and with that all that was opened.
func newNode(ctx context.Context, c *config.Config, o options) (_ *Node, err error) {
	logger := o.logger
	n := &Node{config: c, logger: logger, sessions: make(chan core.SessionID, 1), failed: make(chan error, 8), active: *c, closing: make(chan struct{}), done: make(chan struct{})}
	n.certificates, err = transport.LoadCertificates(transport.Files{CA: c.TLS.CA, Cert: c.TLS.Cert, Key: c.TLS.Key}, logger)
	if err != nil {
		return nil, err
	}
	var boot log.Boot
	if n.log, boot, err = raftlog.Open(nodeconfig.LogOptions(c, c.DataDir)); err != nil {
		return nil, err
	}
	if c.Registry.External() {
		if n.store, err = newLateStore(ctx, o.openStore, c, logger); err != nil {
			return nil, err
		}
	}
	n.metrics = telemetry.NewMetrics(telemetry.Options{
		Logger: logger, LeaderSeries: c.Metrics.LeaderSeries, Store: c.Registry.External(), MaxElectionWindow: c.MaxElectionWindow,
		View:            func(f func(*registry.Registry, replica.Status)) { n.host.View(f) },
		CertificateEnds: n.certificateEnds,
	})
	n.metrics.WatchGossip(n.gossipStats)
	if n.host, err = host.New(n.hostOptions(boot)); err != nil {
		return nil, err
	}
	n.front, err = newFront(n)
	return n, err
}

func (n *Node) hostOptions(boot log.Boot) host.Options {
	c := n.config
	o := host.Options{
		Core: log.Config{
			ID: c.Replica(), Name: c.NodeID, ClusterID: c.ClusterID, Epsilon: c.ClockDrift, ElectionTimeout: c.ElectionTimeout,
			HeartbeatInterval: c.HeartbeatInterval, MaxElectionWindow: c.MaxElectionWindow, FormationMembers: int(c.FormationMembers),
			FormationWindow: c.FormationWindow, RebalanceInterval: time.Duration(c.RebalanceInterval), SnapshotEntries: c.SnapshotEntries,
		},
		Log: n.log, Boot: boot, Evaluation: c.EvaluationInterval, Logger: n.logger,
		Send:      func(messages []log.Message) { n.peers.Send(messages) },
		OnRecords: n.metrics.Observe, OnPersist: n.metrics.Persisted, OnMember: n.remember,
		OnCommand: n.metrics.Command, OnKeepalive: n.metrics.Keepalive,
	}
	if n.store != nil {
		o.Core.Store, o.Store, o.OnStoreCall = true, n.store, n.metrics.StoreCall
	}
	o.Core.Join = c.Join
	o.Core.VoterNames = map[core.NodeID]string{}
	for _, p := range c.Peers {
		o.Core.VoterNames[p.Replica()] = p.ID
		if !c.Join {
			o.Core.Voters = append(o.Core.Voters, p.Replica())
		}
		if p.ID == c.NodeID {
			o.Core.Addresses = log.NodeAddresses{Peer: p.Address, HTTP: p.HTTP, GRPC: p.GRPC}
		}
	}
	if c.Enabled {
		o.Member = &lease.MemberConfig{
			MemberID: c.NodeID, Labels: c.Labels, Weight: c.Weight, TTL: c.LeaseDuration, RenewalLead: c.RenewalLeadTime,
			Backoff: c.ElectionBackoff, Epsilon: c.ClockDrift,
			// Only one whose end the lock on the data directory proves.
			Replaces: core.SessionID(n.log.LastSession()),
		}
		o.Stands = standsOf(c)
	}
	return o
}

func (n *Node) peersOptions() peers.Options {
	o := peers.Options{
		ClusterID: n.config.ClusterID, Self: n.config.Replica(),
		Certificates: n.certificates, Deliver: n.host.Deliver, Unreachable: n.host.Unreachable, Logger: n.logger,
		Open: !n.config.Registry.External(), Removed: n.host.Removed,
	}
	for _, p := range n.config.Peers {
		o.Nodes = append(o.Nodes, peers.Node{ID: p.Replica(), Name: p.ID, Address: p.Address})
	}
	return o
}

// standsOf is what the own member stands for, of what nodes lead: single scopes by id,
// families of shards by their namespace.
func standsOf(c *config.Config) []host.Stand {
	var stands []host.Stand
	for _, s := range c.Scopes {
		if s.Stands() {
			stands = append(stands, host.Stand{Selector: &logpb.Selector{Id: s.ID}, Priority: s.Priority})
		}
	}
	for _, s := range c.Shards {
		if s.Stands() {
			stands = append(stands, host.Stand{Selector: &logpb.Selector{Kind: core.KindShard, Namespace: s.Namespace}, Priority: s.Priority})
		}
	}
	return stands
}

// remember keeps the session's id for a later life of this node. It is called on
// the host's loop, so the disk is left to another goroutine.
func (n *Node) remember(c lease.MemberChange) {
	if c.Kind != lease.ChangeSessionOpened {
		return
	}
	select {
	case <-n.sessions: // an older one that was not written yet
	default:
	}
	n.sessions <- c.Session
}

// start listens and runs everything. What fails afterwards is told on n.failed.
func (n *Node) start() error {
	listener, err := net.Listen("tcp", n.config.Listeners.Peer)
	if err != nil {
		return notListening("listeners.peer", err)
	}
	if err := n.front.listen(n.config.Listeners); err != nil {
		return err
	}
	if n.config.Gossip.Enabled {
		if n.gossip, err = gossip.New(n.gossipOptions()); err != nil {
			return fmt.Errorf("mesh.%w", err)
		}
	}
	// The others are told where this node listens: not before it does.
	if n.peers, err = peers.New(n.peersOptions()); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(context.Background())
	n.cancel = cancel
	n.running.Go(func() { n.peers.Serve(listener, n.limits()) })
	n.run(func() error { return n.host.Run(ctx) })
	if n.store != nil {
		n.run(func() error { return n.store.run(ctx) })
	}
	n.run(func() error { return n.declare(ctx) })
	n.run(func() error { return n.followNodes(ctx) })
	n.run(func() error { return n.rememberSessions(ctx) })
	n.run(func() error { return n.watchCertificate(ctx) })
	n.run(func() error {
		n.metrics.WatchWindow(ctx, n.config.EvaluationInterval, n.host.Changed)
		return nil
	})
	if n.gossip != nil { // what goes wrong in it is logged: a node without elects and serves as before
		n.running.Go(func() { n.gossip.Run(ctx) })
	}
	n.front.serve(ctx, n)
	return nil
}

// run runs f until the node closes; an error of it ends the node.
func (n *Node) run(f func() error) {
	n.running.Go(func() {
		if err := f(); err != nil {
			select {
			case n.failed <- err:
			default: // the first failures tell enough
			}
		}
	})
}

func (n *Node) rememberSessions(ctx context.Context) error {
	for {
		select {
		case <-ctx.Done():
			return nil
		case id := <-n.sessions:
			if err := n.log.SetSession(uint64(id)); err != nil {
				return err
			}
		}
	}
}

// close stops what was started, in the reverse order.
func (n *Node) close() {
	n.front.close()
	n.cancel()
	var err error
	if n.gossip != nil {
		err = n.gossip.Close()
	}
	n.peers.Close()
	n.running.Wait()
	ctx, cancel := context.WithTimeout(context.Background(), closeWithin)
	defer cancel()
	n.metrics.Flush(ctx)
	if n.store != nil {
		err = errors.Join(err, n.store.Close())
	}
	if err = errors.Join(err, n.log.Close()); err != nil {
		n.logger.Warn("error while stopping the node", "error", err)
	}
}

// declare declares the configured scopes that are not there yet.
func (n *Node) declare(ctx context.Context) error {
	missing := n.config.DeclaredScopes()
	for round := 0; ; round++ {
		changed, ready, revision := n.host.Changed(), false, uint64(0)
		n.host.View(func(g *registry.Registry, s replica.Status) {
			if ready, revision = s.Ready, g.Revision(); ready {
				missing = slices.DeleteFunc(missing, func(s *logpb.ScopeSpec) bool { _, there := g.Scope(s.Id); return there })
			}
		})
		if len(missing) == 0 {
			return nil
		}
		if ready {
			_, err := n.host.Do(ctx, &logpb.Command{
				RequestId: fmt.Sprintf("%s/declare/%d/%d", n.config.NodeID, time.Now().UnixNano(), round), Base: revision, Actor: n.config.NodeID,
				Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: missing[:min(len(missing), core.MaxScopesPerCmd)]}},
			})
			var refused *core.Error
			if retiring := errors.As(err, &refused) && refused.Code == core.CodeRetiring; err != nil && !retiring && ctx.Err() == nil {
				n.logger.Warn("cannot declare the configured scopes; retrying", "error", err)
			}
		}
		select {
		case <-ctx.Done():
			return nil
		case <-changed:
		case <-time.After(n.config.ElectionTimeout):
		}
	}
}
