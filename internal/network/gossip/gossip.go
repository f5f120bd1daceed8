package gossip

import (
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"
	"golang.org/x/time/rate"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/resolve"
)

const (
	labelPrefix = "omnirelay/" // in front of the cluster's name on every packet
	// packetBytes is what fits through most networks in one piece.
	packetBytes = 1400
	// reclaimAfter is how long a dead member's name is kept from another address.
	reclaimAfter = time.Second
	// lookEvery is how often the key file is looked at, and members that are long gone are forgotten.
	// It is a multiple of watchRefresh, so that one wake-up serves both.
	lookEvery = 2 * watchRefresh
	// deliverPause is how long a receiver that could not take news is left alone.
	deliverPause = 10 * time.Millisecond
)

// Gossip is one member's part in the gossip. All methods may be called at the same time.
type Gossip struct {
	options Options
	life    uint64
	profile []byte // as it travels
	counts  *counts
	roster  *roster
	keys    *keyring      // nil: nothing is encrypted
	lines   *rate.Limiter // of the log, which others can provoke; a debug log has all
	stirred chan struct{} // memberlist may have something to pass on

	lookup       lookupFunc
	resolveEvery time.Duration
	bound        string // the listener's address, with its actual port

	mu           sync.Mutex
	closed, left bool

	// These are nil while advertise has no address. Only Run's goroutine replaces them, under both mu and listMu.
	listMu  sync.Mutex
	network *transport
	list    *memberlist.Memberlist
}

// New listens and is ready to be joined. It joins nobody before Run. The error says when the keys cannot be read, the
// port is taken, or the profile is too long. If Advertise is a name that does not resolve yet, Run waits for it.
func New(o Options) (*Gossip, error) { return newGossip(o, resolve.Host, resolveEvery) }

func newGossip(o Options, lookup lookupFunc, resolveEvery time.Duration) (*Gossip, error) {
	g := &Gossip{options: o, counts: &counts{}, lines: rate.NewLimiter(1, 10), stirred: make(chan struct{}, 1), lookup: lookup, resolveEvery: resolveEvery}
	g.life = rand.Uint64() | 1 // no other process of the member has it, and it is not 0
	if err := g.open(); err != nil {
		return nil, fmt.Errorf("gossip: %w", err)
	}
	return g, nil
}

func (g *Gossip) open() (err error) {
	o := &g.options
	if g.profile, err = proto.Marshal(o.profile(o.ClusterID, o.HTTP3, g.life)); err != nil {
		return err
	}
	if _, err = readProfile(g.profile); err != nil {
		return err
	}
	if o.KeyFile != "" {
		if g.keys, err = openKeyring(o.KeyFile, o.Logger, g.counts); err != nil {
			return fmt.Errorf("keyFile: %w", err)
		}
	}
	g.roster = newRoster(o, g.counts, time.Now)
	g.bound = o.Listen
	at, err := g.advertised(context.Background())
	if errors.As(err, new(unresolvedError)) {
		o.Logger.Warn("gossip starts once its advertised name resolves", "advertise", o.Advertise, "error", err)
		return checkPort(o.Listen)
	}
	if err != nil {
		return fmt.Errorf("advertise %q: %w", o.Advertise, err)
	}
	return g.start(at)
}

// start listens, and creates a member list that announces the address.
func (g *Gossip) start(advertise netip.AddrPort) error {
	network, err := listen(g.bound, advertise, g.keys != nil, g.counts, g.stirred)
	if err != nil {
		return err
	}
	if _, port, _ := net.SplitHostPort(g.bound); port == "0" {
		g.bound = network.tcp.Addr().String()
	}
	g.setList(network, nil)
	list, err := memberlist.Create(g.memberlistConfig())
	if err != nil {
		g.setList(nil, nil)
		return errors.Join(err, network.Shutdown())
	}
	g.setList(network, list)
	return nil
}

func (g *Gossip) setList(network *transport, list *memberlist.Memberlist) {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	g.network, g.list = network, list
}

func (g *Gossip) current() (*transport, *memberlist.Memberlist) {
	g.listMu.Lock()
	defer g.listMu.Unlock()
	return g.network, g.list
}

func (g *Gossip) memberlistConfig() *memberlist.Config {
	o, d := &g.options, delegate{g, g.network}
	c := memberlist.DefaultLANConfig()
	c.Name, c.Label, c.Transport = o.Name, labelPrefix+o.ClusterID, g.network
	c.TCPTimeout = streamTimeout
	c.GossipInterval, c.GossipNodes = o.Interval, o.Fanout
	c.ProbeInterval, c.ProbeTimeout, c.SuspicionMult = o.ProbeInterval, o.ProbeTimeout, o.Suspicion
	c.PushPullInterval, c.GossipToTheDeadTime, c.DeadNodeReclaimTime = cmp.Or(o.PushPullInterval, 15*time.Second), gossipToGone, reclaimAfter
	c.Delegate, c.Alive, c.Merge, c.Events, c.Conflict, c.Ping = d, d, d, d, d, d
	c.EnableCompression = false // it costs more than it saves on packets this small
	c.UDPBufferSize = packetBytes
	if g.keys != nil {
		c.Keyring = g.keys.ring
	}
	c.Logger = log.New(d, "", 0)
	return c
}

// Run joins the seeds, probes and delivers news, until ctx ends.
func (g *Gossip) Run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	running.Go(func() { g.participate(ctx) })
	running.Go(func() { g.deliver(ctx) })
	for look := time.Tick(lookEvery); await(ctx, look); {
		g.roster.expire()
		if g.keys != nil {
			g.keys.install(g.keys.file.Get())
		}
	}
}

// participate joins and probes other members, and begins again whenever this member's address changes.
func (g *Gossip) participate(ctx context.Context) {
	var former []Peer
	for {
		var running sync.WaitGroup
		atAddress, stop := context.WithCancel(ctx)
		if g.list != nil {
			for _, seed := range g.options.Seeds {
				running.Go(func() { g.follow(atAddress, seed) })
			}
			for _, p := range former[:min(len(former), maxAddresses)] {
				running.Go(func() { _ = g.join(p.Address) }) // the seeds are tried too
			}
			running.Go(func() { g.settle(atAddress) })
			p := &prober{roster: g.roster, self: target{g.options.Name, g.Address()}, ping: g.ping}
			running.Go(func() { p.run(atAddress) })
		}
		next, changed := g.awaitAddress(ctx)
		stop()
		running.Wait()
		if !changed {
			return
		}
		former = g.roster.living()
		g.move(next)
	}
}

// await receives from c. It returns false when ctx ends first.
func await[T any](ctx context.Context, c <-chan T) bool {
	select {
	case <-c:
		return true
	case <-ctx.Done():
		return false
	}
}

func sleep(ctx context.Context, d time.Duration) bool { return await(ctx, time.After(d)) }

// join exchanges everything with a member at an address.
func (g *Gossip) join(address string) error {
	_, err := g.list.Join([]string{address})
	return err
}

func (g *Gossip) ping(t target) error {
	to, err := netip.ParseAddrPort(t.address)
	if err != nil {
		return err
	}
	_, err = g.list.Ping(t.id, net.UDPAddrFromAddrPort(to))
	return err
}

// deliver hands over news as long as ctx lasts.
func (g *Gossip) deliver(ctx context.Context) {
	for await(ctx, g.roster.wake) {
		for news, ok := g.roster.next(); ok; news, ok = g.roster.next() {
			for !g.options.Deliver(news) {
				if !sleep(ctx, deliverPause) {
					return
				}
			}
		}
	}
}

// Leave says farewell, so that the others see a member that left and not one that died.
// It is called after the member has given up all that it led. It waits until some others
// have been told, at most for as long as within.
func (g *Gossip) Leave(within time.Duration) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.left = true; g.closed || g.list == nil {
		return nil
	}
	name, life := g.options.Name, g.life
	g.roster.leaves(name, life)
	// memberlist does not tell its delegate whether a member left or died.
	farewell := append(binary.BigEndian.AppendUint64(nil, life), name...)
	for _, n := range g.list.Members() {
		if n.Name != name {
			_ = g.list.SendBestEffort(n, farewell)
		}
	}
	// memberlist waits until others have been told. When they leave at the same time
	// there is nobody to tell.
	err, others := g.list.Leave(within), g.roster.census()
	if err != nil && others[core.HealthAlive]+others[core.HealthSuspect] > 0 {
		return fmt.Errorf("gossip: leaving: %w", err)
	}
	return nil
}

// Close ends everything at once. Without Leave before it the others find a member dead.
func (g *Gossip) Close() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.closed = true; g.list == nil {
		return nil
	}
	return g.list.Shutdown()
}

// Peers returns all members that are known, this one among them, sorted by id. Those that
// are gone are kept for ten minutes.
func (g *Gossip) Peers() []Peer { return g.roster.where(func(*record) bool { return true }) }

// Address is host:port at which the others reach this member. It is empty until the advertised name resolves.
func (g *Gossip) Address() string {
	if network, _ := g.current(); network != nil {
		return network.advertise.String()
	}
	return ""
}

// Stats returns the figures of this moment.
func (g *Gossip) Stats() Stats {
	s := g.counts.read()
	s.Members = g.roster.census()
	if _, list := g.current(); list != nil {
		s.HealthScore = uint64(list.GetHealthScore())
	}
	return s
}
