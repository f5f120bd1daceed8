package peers

import (
	"context"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	corelog "github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/testseed"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/nodepb"
)

func TestFallbacks(t *testing.T) {
	for name, c := range map[string]struct{ announced, stated, remote, local, want string }{
		"a sidecar":                  {"a:7", "10.0.0.1", "127.0.0.6:9", "10.0.0.2:7", "10.0.0.1:7"},
		"a sidecar on the pod's IP":  {"a:7", "10.0.0.1", "10.0.0.2:9", "10.0.0.2:7", "10.0.0.1:7"},
		"a sidecar on loopback":      {"a:7", "10.0.0.1", "127.0.0.1:9", "127.0.0.1:7", "10.0.0.1:7"},
		"NAT and a mapped port":      {"a:17", "172.17.0.2", "10.0.0.1:9", "172.17.0.2:7", "172.17.0.2:17 10.0.0.1:17"},
		"an older release":           {"a:7", "", "10.0.0.1:9", "10.0.0.2:7", "10.0.0.1:7"},
		"an older one and a sidecar": {"a:7", "", "127.0.0.6:9", "10.0.0.2:7", ""},
		"one machine":                {"a:7", "127.0.2.1", "127.0.0.1:9", "127.0.1.2:7", "127.0.2.1:7 127.0.0.1:7"},
		"another machine's loopback": {"a:7", "127.0.0.1", "10.0.0.1:9", "10.0.0.2:7", "10.0.0.1:7"},
		"IPv6":                       {"a:7", "fe80::1%eth9", "[fe80::1%eth0]:9", "[fe80::2%eth0]:7", "[fe80::1%eth0]:7"},
		"an IP address is not stale": {"10.0.0.9:7", "10.0.0.1", "10.0.0.1:9", "10.0.0.2:7", ""},
		"nothing is announced":       {"", "10.0.0.1", "10.0.0.1:9", "10.0.0.2:7", ""},
		"a name is stated":           {"a:7", "example.org", "10.0.0.1:9", "10.0.0.2:7", "10.0.0.1:7"},
		"every address is stated":    {"a:7", "0.0.0.0", "10.0.0.1:9", "10.0.0.2:7", "10.0.0.1:7"},
	} {
		got := fallbacks(&nodepb.Hello{Address: c.announced, Ip: c.stated}, tcp(c.remote), tcp(c.local))
		if strings.Join(got, " ") != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func tcp(address string) net.Addr { return net.TCPAddrFromAddrPort(netip.MustParseAddrPort(address)) }

func TestANodeStatesTheAddressThatItListensOn(t *testing.T) {
	for listens, want := range map[string]string{"10.0.0.9": "10.0.0.9", "0.0.0.0": "10.0.0.1", "::": "10.0.0.1"} {
		if got := ownIP(netip.MustParseAddr(listens), tcp("10.0.0.1:9")); got != want {
			t.Errorf("on %s: got %s, want %s", listens, got, want)
		}
	}
}

func TestAFallbackIsTriedLastAndEndsNoConnection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := &route{}
		want := func(round, best string) {
			t.Helper()
			if got := strings.Join(slices.Collect(r.round), " "); got != round || r.best() != best {
				t.Errorf("the round is %q and the best address %s, want %q and %s", got, r.best(), round, best)
			}
		}
		abort := func() { t.Errorf("the use of %s was ended", r.trying) }
		r.learn(recorded, "b:7")
		r.learn(announced, "a:7", "10.0.0.1:7")
		want("a:7 b:7 10.0.0.1:7", "a:7")

		r.begin("10.0.0.1:7", abort)
		r.learn(announced, "a:7", "10.0.0.1:7") // the peer's second connection
		r.succeeded()
		r.learn(announced, "a:7", "10.0.0.2:7")
		want("a:7 b:7 10.0.0.2:7 10.0.0.1:7", "10.0.0.1:7")
		time.Sleep(fallbacksLast)
		want("a:7 b:7 10.0.0.1:7", "10.0.0.1:7")

		r.begin("a:7", abort)
		r.succeeded()
		want("a:7 b:7", "a:7")
		r.learn(announced, "a:7", "10.0.0.3:7")
	})
}

// pods is a cluster whose nodes know each other by name, and have a DNS cache each.
type pods struct {
	*network
	authority *transport.Authority
	source    func(ip string) string // the address that connections from ip appear to come from
	stated    func(ip string) string // the address that a pod sees as its own
	nodes     map[core.NodeID]*testNode

	mu      sync.Mutex
	ips     map[core.NodeID]string
	caches  map[core.NodeID]map[core.NodeID]string
	created int
}

type withLocalAddr struct {
	net.Conn
	local net.Addr
}

func (c withLocalAddr) LocalAddr() net.Addr { return c.local }

// place gives a pod a new address. Only the caches of informed learn it.
func (p *pods) place(id core.NodeID, ip string, informed ...core.NodeID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.ips[id] = ip
	for _, other := range informed {
		p.caches[other][id] = ip
	}
}

func (p *pods) newIP() string {
	p.created++
	return fmt.Sprint("10.0.0.", p.created)
}

func (p *pods) start(id core.NodeID) {
	ip, addrs, names := p.ips[id], map[core.NodeID]string{}, map[core.NodeID]string{}
	for other := range p.ips {
		addrs[other], names[other] = nameOf(other)+":7", nameOf(other)
	}
	p.dialer = func(d *net.Dialer) resolve.DialFunc {
		return func(ctx context.Context, _, address string) (net.Conn, error) {
			ctx, cancel := context.WithTimeout(ctx, d.Timeout)
			defer cancel()
			p.mu.Lock()
			for other, cached := range p.caches[id] {
				if address == addrs[other] {
					address = cached + ":7"
				}
			}
			p.mu.Unlock()
			conn, err := p.memory.Dial(ctx, p.source(ip), address)
			if err != nil {
				return nil, err
			}
			return withLocalAddr{conn, tcp(p.stated(ip) + ":9")}, nil
		}
	}
	l := p.listen(ip + ":7")
	p.nodes[id] = p.newTestNode(id, nodeFiles(p.t, p.authority, nameOf(id)), addrs, names)
	p.nodes[id].serve(l)
}

// Nodes return at new addresses while some of their peers' caches stay stale for good. The old address refuses connections, drops
// them, or belongs to another node by now. Every node must reach every other within a failover's time, also with a snapshot.
func TestNodesFindAPeerThatTheirDNSHasLost(t *testing.T) {
	own := func(ip string) string { return ip }
	always := func(ip string) func(string) string { return func(string) string { return ip } }
	for name, path := range map[string]struct{ source, stated func(string) string }{
		"plain":            {own, own},
		"sidecar":          {always("127.0.0.6"), own},
		"source NAT":       {always("10.9.9.9"), own},
		"mapped port":      {own, always("172.17.0.2")},
		"an older release": {own, always("0.0.0.0")}, // it states nothing
	} {
		virtual.Run(t, name, func(t *testing.T) {
			ids := []core.NodeID{1, 2, 3}
			p := &pods{network: inMemory(t), authority: authority(t, testCluster), source: path.source, stated: path.stated,
				nodes: map[core.NodeID]*testNode{}, ips: map[core.NodeID]string{}, caches: map[core.NodeID]map[core.NodeID]string{1: {}, 2: {}, 3: {}}}
			p.memory.Cut("172.17.0.2")
			for _, id := range ids {
				p.place(id, p.newIP(), ids...)
			}
			for _, id := range ids {
				p.start(id)
			}
			random := rand.New(rand.NewPCG(testseed.Get(t), uint64(len(name))))
			for move := range uint64(3) {
				random.Shuffle(len(ids), func(i, j int) { ids[i], ids[j] = ids[j], ids[i] })
				p.move(random, ids[0], ids[1:2+random.IntN(2)], move)
				p.wantConnected(move + 1)
				time.Sleep(time.Duration(random.Int64N(int64(2 * fallbacksLast))))
			}
		})
	}
}

// Behind NAT or a proxy, a fallback can drop packets. A peer that restarts must not wait for the attempt there to time out.
func TestASilentFallbackDoesNotDelayAPeerThatReturns(t *testing.T) {
	for down := connectTimeout / 10; down < 3*connectTimeout; down += connectTimeout / 3 {
		virtual.Run(t, down.String(), func(t *testing.T) {
			const private = "172.17.0.2"
			p := &pods{network: inMemory(t), authority: authority(t, testCluster),
				source: func(ip string) string { return ip }, stated: func(string) string { return private },
				nodes: map[core.NodeID]*testNode{}, ips: map[core.NodeID]string{}, caches: map[core.NodeID]map[core.NodeID]string{1: {}, 2: {}}}
			p.memory.Cut(private)
			p.place(1, p.newIP(), 1, 2)
			p.place(2, p.newIP(), 1, 2)
			p.start(1)
			p.start(2)
			p.wantConnected(1)

			p.nodes[2].stop()
			p.nodes[2].peers.Close()
			time.Sleep(down)
			p.start(2)
			if took := p.nodes[1].sendUntilReceived(p.nodes[2], 2); took > connectTimeout/10 {
				t.Errorf("the peer was reached %v after its restart", took)
			}
		})
	}
}

// move replaces a pod. Its new machine has a fresh cache, and those of stale keep what they have.
func (p *pods) move(random *rand.Rand, id core.NodeID, stale []core.NodeID, fate uint64) {
	old := p.ips[id]
	p.nodes[id].stop()
	p.nodes[id].peers.Close()
	time.Sleep(time.Second) // its connections end
	switch fate % 3 {
	case 0:
		p.memory.Cut(old)
	case 1:
		other := p.newTestNode(9, nodeFiles(p.t, p.authority, nameOf(9)), nil, nil)
		other.serve(p.listen(old + ":7"))
	}
	time.Sleep(time.Duration(random.Int64N(int64(10 * time.Second))))
	p.place(id, p.newIP(), slices.DeleteFunc(slices.Collect(maps.Keys(p.ips)), func(other core.NodeID) bool { return slices.Contains(stale, other) })...)
	p.mu.Lock()
	p.caches[id] = maps.Clone(p.ips)
	p.mu.Unlock()
	p.start(id)
}

func (p *pods) wantConnected(number uint64) {
	began := time.Now()
	for _, from := range p.nodes {
		for _, to := range p.nodes {
			if from != to {
				from.sendUntilReceived(to, number)
				from.peers.Send([]corelog.Message{snapMessage(from.id, to.id, nil)})
				for m := receive(p.t, to.inbox); m.Raft == nil; { // skips repeated messages
					m = receive(p.t, to.inbox)
				}
			}
		}
	}
	if took := time.Since(began); took > core.DefaultMaxElectionWindow/2 {
		p.t.Errorf("the nodes took %v to connect after move %d", took, number)
	}
}
