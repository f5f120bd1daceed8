package gossip

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// names is a resolver whose answers a test changes.
type names struct{ sync.Map }

func (n *names) lookup(_ context.Context, host string) ([]netip.Addr, error) {
	found, ok := n.Load(host)
	if !ok {
		return nil, errors.New("no such host")
	}
	var ips []netip.Addr
	for ip := range strings.FieldsSeq(found.(string)) {
		ips = append(ips, netip.MustParseAddr(ip))
	}
	return ips, nil
}

func (m *mesh) startWith(dns *names, o Options) *Gossip {
	m.t.Helper()
	g, err := newGossip(o, dns.lookup, 20*time.Millisecond)
	if err != nil {
		m.t.Fatal(err)
	}
	m.run(g)
	return g
}

// sharedPort returns a port for several loopback addresses. Some systems have only 127.0.0.1.
func sharedPort(t *testing.T) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.2:0")
	if err != nil {
		t.Skip("this system has only one loopback address")
	}
	_ = l.Close()
	port, err := spawn.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	return ":" + strconv.Itoa(port)
}

func seesAlive(g *Gossip, id, address string) bool {
	return slices.ContainsFunc(g.Peers(), func(p Peer) bool { return p.ID == id && p.Address == address && p.Health == core.HealthAlive })
}

func TestOneNameForAllMembersIsASeed(t *testing.T) {
	m, port, dns := newMesh(t), sharedPort(t), &names{}
	dns.Store("all.test", "127.0.0.1 127.0.0.2 127.0.0.3")
	var all []*Gossip
	for _, n := range []string{"1", "2", "3"} {
		o := m.options("node-"+n, "all.test"+port)
		o.Listen = "127.0.0." + n + port
		all = append(all, m.startWith(dns, o))
	}
	poll.Within(t, within, "all know each other", func() bool {
		return !slices.ContainsFunc(all, func(g *Gossip) bool { return g.Stats().Members[core.HealthAlive] < 3 })
	})
}

// A new pod's name first has no address, and then a cache returns that of the former pod.
func TestAdvertiseFollowsItsName(t *testing.T) {
	m, port, dns := newMesh(t), sharedPort(t), &names{}
	a := m.start(m.options("a"))
	o := m.options("b", a.Address())
	o.Listen, o.Advertise = "127.0.0.2"+port, "b.test"+port
	b := m.startWith(dns, o)
	if b.Address() != "" || b.Stats().Members[core.HealthAlive] != 0 {
		t.Errorf("announces %q before its name resolves", b.Address())
	}
	dns.Store("b.test", "127.0.0.3")
	poll.Within(t, within, "b announces the stale address", func() bool {
		return slices.ContainsFunc(a.Peers(), func(p Peer) bool { return p.Address == "127.0.0.3"+port })
	})
	dns.Store("b.test", "127.0.0.2")
	poll.Within(t, within, "both are alive at the right addresses", func() bool {
		return seesAlive(a.Gossip, "b", o.Listen) && seesAlive(b, "a", a.Address())
	})
	dns.Store("b.test", "127.0.0.1 127.0.0.2")
	if at, err := b.resolve(t.Context(), o.Advertise); err != nil || len(at) != 2 {
		t.Fatal(at, err)
	}
	if at, _ := b.advertised(t.Context()); at.String() != o.Listen {
		t.Errorf("a second address moves b to %v", at)
	}
}

func TestAMemberThatWaitsForItsNameCanStop(t *testing.T) {
	m := newMesh(t)
	o := m.options("a")
	o.Advertise = "absent.test:7414"
	if err := m.startWith(&names{}, o).Leave(time.Second); err != nil {
		t.Error(err)
	}
	o.Advertise = "no-port.test"
	if _, err := newGossip(o, (&names{}).lookup, time.Second); err == nil {
		t.Error("a malformed address was accepted")
	}
}

type failOnWrite struct{ t *testing.T }

func (w failOnWrite) Write(p []byte) (int, error) {
	w.t.Errorf("logged %s", p)
	return len(p), nil
}

func TestAHealthCheckLogsNothing(t *testing.T) {
	m := newMesh(t)
	o := m.options("a")
	o.Logger = slog.New(slog.NewTextHandler(failOnWrite{t}, nil))
	conn, err := net.Dial("tcp", m.start(o).Address())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = conn.Close() }()
	_ = conn.(*net.TCPConn).CloseWrite()
	_, _ = conn.Read(make([]byte, 1)) // until the member closes it
}
