// Package host runs a replica and its process's own member in the real world: one
// loop that owns both, sleeps to the earliest deadline, and is woken by what
// arrives. Everything that decides is in core; here is only the clock, the inbox
// and the lock that lets others read.
package host

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/clock"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
)

// Options of a Host.
type Options struct {
	Core log.Config
	Log  log.Disk
	Boot log.Boot
	// Store holds the log of the registry when Core.Store says so; else nil.
	Store Store
	// Send hands messages to other replicas. It must not block.
	Send func([]log.Message)
	// Member is this process's own member; nil when it only serves the registry.
	// Instance and Seed are set by the host.
	Member *lease.MemberConfig
	Stands []Stand
	// Evaluation bounds how long a check may lag behind its deadline; it also
	// bounds how late a resumed machine notices. 0: 250 ms.
	Evaluation time.Duration
	// The callbacks run on the loop: they must neither block nor call the host. Each
	// may be nil.
	OnRecords func([]*core.Record)
	OnMember  func(lease.MemberChange)
	OnPersist func(time.Duration)
	OnCommand func(core.Code)
	// OnDropped is called by [Host.Deliver] and [Host.Gossip] when the inbox is full.
	//
	// Deprecated: The protocol repeats dropped messages, and [Host.Gossip] reports a drop by its result.
	OnDropped func(reason string)
	// OnKeepalive tells of the own member's keepalives: sent, or acknowledged.
	OnKeepalive func(acknowledged bool)
	// OnStoreCall tells of a call on the store and what became of it, unless Run's end
	// cut it off. It runs beside the loop, on several goroutines at the same time.
	OnStoreCall func(c *store.Call, reply *store.Reply, took time.Duration)
	Logger      *slog.Logger
	// Clock is what leases are measured with; nil: the machine's.
	Clock clock.Source
}

// Stand is what the own member stands for.
type Stand struct {
	Selector *logpb.Selector
	Priority int32
}

// DefaultEvaluation is the default of Options.Evaluation.
const DefaultEvaluation = 250 * time.Millisecond

// ownConn is the connection of the process's own member.
const ownConn core.ConnID = 1

// maxInbox bounds what waits for the loop. Beyond it messages of other replicas
// are dropped, which the protocol repairs, and requests are refused.
const maxInbox = 16 * core.MaxMessagesPerTurn

// Host runs one replica. All methods are safe for concurrent use.
type Host struct {
	o      Options
	clock  clock.Source
	logger *slog.Logger

	// mu guards the replica: the loop holds it while it thinks, and lets go of it
	// while the log is being synced.
	mu      sync.RWMutex
	replica *replica.Replica
	drive   *replica.Drive

	memberMu sync.Mutex
	member   *lease.Member

	claimCalls atomic.Uint64 // see Claims

	inbox       inbox
	calls       calls
	attachments attachments
	running     context.Context // of Run, for what is done beside the loop
	beside      sync.WaitGroup  // calls on the store, checkpoints

	changed, nodesChanged broadcast
	seen                  watched

	done chan struct{}
}

// watched is what a reader may wait for.
type watched struct {
	revision  uint64
	nodes     uint64
	registrar core.NodeID
	ready     bool
}

// broadcast wakes all who wait. It costs nothing while nobody does.
type broadcast struct {
	mu      sync.Mutex
	waiting chan struct{}
}

func (b *broadcast) next() <-chan struct{} {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting == nil {
		b.waiting = make(chan struct{})
	}
	return b.waiting
}

func (b *broadcast) wake() {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.waiting != nil {
		close(b.waiting)
		b.waiting = nil
	}
}

// New returns a host whose replica continues from boot. Run starts it.
func New(o Options) (*Host, error) {
	if o.Evaluation <= 0 {
		o.Evaluation = DefaultEvaluation
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Clock == nil {
		o.Clock = &clock.Clock{}
		clock.Warn(o.Logger)
	}
	if o.Core.Store != (o.Store != nil) {
		return nil, errors.New("host: Core.Store says whether Store is used: set both or neither")
	}
	h := &Host{o: o, clock: o.Clock, logger: o.Logger, done: make(chan struct{})}
	h.inbox.init()
	h.attachments.init()
	h.o.Core.Seed = randomSeed()
	h.o.Core.EnsureDefaults()
	now := h.clock.Now()
	var err error
	if h.replica, err = replica.New(h.o.Core, o.Boot, now); err != nil {
		return nil, err
	}
	h.drive = replica.NewDrive(h.replica, &lockedLog{Disk: o.Log, h: h}, &world{h: h})
	if o.Member != nil {
		if err := h.newMember(now); err != nil {
			return nil, err
		}
	}
	return h, nil
}

func (h *Host) newMember(now core.Time) error {
	cfg := *h.o.Member
	cfg.Seed = randomSeed()
	cfg.Instance = fmt.Sprintf("%s/%016x", cfg.MemberID, randomSeed())
	m, err := lease.NewMember(cfg, now)
	if err != nil {
		return err
	}
	for _, s := range h.o.Stands {
		if err := m.Stand(s.Selector, s.Priority); err != nil {
			return err
		}
	}
	h.member = m
	return nil
}

// Run runs the loop until ctx ends or the replica halts. It returns nil in the
// first case and the reason in the second; afterwards nothing is led from here, and
// neither a call on the store nor a checkpoint is under way.
func (h *Host) Run(ctx context.Context) error {
	var end context.CancelFunc
	h.running, end = context.WithCancel(ctx)
	defer h.beside.Wait()
	defer h.stopped() // what waits for the loop is not kept waiting by the store
	defer end()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-h.inbox.wake:
		case <-timer.C:
		}
		if err := h.turn(); err != nil {
			h.logger.Error("this node halted", "error", err)
			h.announce()
			return fmt.Errorf("this node halted: %w", err)
		}
		timer.Reset(h.pause())
	}
}

func (h *Host) stopped() {
	h.withMember(func(*lease.Member) { h.member = nil })
	close(h.done)
}

// turn lets the member and the replica take one step each.
func (h *Host) turn() error {
	h.withMember(h.tickMember)
	h.mu.Lock()
	err := h.drive.Turn()
	h.inbox.bundleFor(h.replica.Registry().ShortestTTL())
	h.mu.Unlock()
	h.withMember(h.flushMember) // what the replica's answers made it say
	h.announce()
	return err
}

// pause is how long the loop may sleep.
func (h *Host) pause() time.Duration {
	if h.inbox.waiting() {
		return 0
	}
	h.mu.RLock()
	next := h.drive.Deadline()
	h.mu.RUnlock()
	h.withMember(func(m *lease.Member) { next = min(next, m.Deadline()) })
	now := h.clock.Now()
	if next <= now {
		return 0
	}
	return min(next.Sub(now), h.o.Evaluation)
}

// announce wakes those who wait for a change.
func (h *Host) announce() {
	s, before := h.status(), h.seen
	if h.seen = (watched{revision: s.Applied, nodes: s.NodeChanges, registrar: s.Registrar, ready: s.Ready}); h.seen != before {
		h.changed.wake()
	}
	if before.revision = s.Applied; h.seen != before {
		h.nodesChanged.wake()
	}
}

// Changed returns a channel that is closed at the next change of the registry or
// of the replica's status. Take it before looking, or a change may be missed.
func (h *Host) Changed() <-chan struct{} { return h.changed.next() }

// NodesChanged is Changed for the table of nodes, the registrar, and whether this node is ready. Elections
// do not close it.
func (h *Host) NodesChanged() <-chan struct{} { return h.nodesChanged.next() }

// View lets f read the registry and the status. f must be quick, must not keep
// the registry, and must not call the host.
func (h *Host) View(f func(g *registry.Registry, s replica.Status)) {
	h.mu.RLock()
	defer h.mu.RUnlock()
	f(h.replica.Registry(), h.replica.Status())
}

func (h *Host) status() replica.Status {
	h.mu.RLock()
	defer h.mu.RUnlock()
	return h.replica.Status()
}

// Deliver takes messages from another replica. One turn sees them all.
func (h *Host) Deliver(messages ...log.Message) {
	inputs := make([]log.Input, len(messages))
	for i := range messages {
		inputs[i].Message = &messages[i]
	}
	h.delivered(h.inbox.offer(inputs...))
}

// Unreachable tells that sending to a replica failed.
func (h *Host) Unreachable(n core.NodeID) { h.inbox.offer(log.Input{Unreachable: n}) }

// Removed tells that another node says that this one was removed from the cluster. The
// loop ends with replica.ErrRemoved.
func (h *Host) Removed() { h.inbox.offer(log.Input{Removed: true}) }

// Gossip tells the replica what gossip says of a member now; see core.GossipNews. It is
// what holds, not what changed.
// False when too much waits for the loop: then it is to be told again. It does not block.
func (h *Host) Gossip(n core.GossipNews) bool {
	return h.delivered(h.inbox.offer(log.Input{Gossip: &n}))
}

// Shutdown hands over everything in order: the own member stops acting and closes
// its session, which elects the successors in one entry; then, if this replica is
// the registrar, another takes the log over. It returns when both is done or ctx
// ends; the loop still runs, until its context ends.
func (h *Host) Shutdown(ctx context.Context) error {
	memberErr := h.closeMember(ctx)
	h.inbox.offer(log.Input{HandOver: true})
	var registrarErr error
	if !h.alone() {
		registrarErr = h.await(ctx, "another registrar", func() bool { return !h.status().IsRegistrar })
	}
	return errors.Join(memberErr, registrarErr)
}

// alone reports whether nobody else can take the log over.
func (h *Host) alone() (is bool) {
	h.View(func(g *registry.Registry, _ replica.Status) {
		voters := len(g.Voters())
		is = voters == 1 || (voters == 0 && len(h.o.Core.Voters) <= 1)
	})
	return is
}

// await waits until cond holds. It asks after every change, and at least once in Options.Evaluation.
func (h *Host) await(ctx context.Context, what string, cond func() bool) error {
	for changed := h.Changed(); !cond(); changed = h.Changed() {
		select {
		case <-changed:
		case <-time.After(h.o.Evaluation):
		case <-h.done:
			return errStopped
		case <-ctx.Done():
			return fmt.Errorf("waiting for %s: %w", what, ctx.Err())
		}
	}
	return nil
}

// errStopped is what calls on a host get after its loop has ended.
var errStopped error = &core.Error{Code: core.CodeHalted, Message: "this node has stopped; ask another"}
