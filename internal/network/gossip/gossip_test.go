package gossip

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/wire/nodepb"
)

func TestMain(m *testing.M) {
	if role := os.Getenv(childVariable); role != "" {
		os.Exit(playRole(role))
	}
	// A probe of memberlist's that was under way ends at its time-out, also after a shutdown.
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("github.com/hashicorp/memberlist.(*Memberlist).probeNode"),
		goleak.IgnoreAnyFunction("github.com/omnirelay/leadership/adapters/spawn.startThem"))
}

// within is how long anything may take on a machine that does much else besides.
const within = 20 * time.Second

// mesh makes members of one cluster for a test.
type mesh struct {
	t       testing.TB
	keyFile string
}

func newMesh(t testing.TB) *mesh {
	t.Helper()
	m := &mesh{t: t, keyFile: filepath.Join(t.TempDir(), "keys")}
	if err := CreateKeyFile(m.keyFile); err != nil {
		t.Fatal(err)
	}
	return m
}

// member is one Gossip with what it delivered.
type member struct {
	*Gossip
	t    testing.TB
	stop func() // ends it at once, as a crash would

	mu    sync.Mutex
	news  []core.GossipNews
	watch []string
}

// options are those of a configuration that says no more than it has to.
func options(id, keyFile string, seeds ...string) Options {
	s := DefaultSettings()
	s.Listen, s.Seeds, s.KeyFile = "127.0.0.1:0", seeds, keyFile
	return Options{
		Settings: s, Name: id, ClusterID: "demo",
		Watch: func() []string { return nil }, Deliver: func(core.GossipNews) bool { return true }, Logger: slog.New(slog.DiscardHandler),
	}
}

// options are quick, for tests.
func (m *mesh) options(id string, seeds ...string) Options {
	o := options(id, m.keyFile, seeds...)
	o.Region, o.HTTP3, o.Labels = "eu-1", true, map[string]string{"zone": "a"}
	o.Interval, o.ProbeInterval, o.ProbeTimeout, o.PushPullInterval = 20*time.Millisecond, 200*time.Millisecond, 100*time.Millisecond, time.Second
	return o
}

func (m *mesh) start(o Options) *member {
	m.t.Helper()
	x := &member{t: m.t}
	o.Deliver = func(n core.GossipNews) bool {
		x.mu.Lock()
		defer x.mu.Unlock()
		x.news = append(x.news, n)
		return true
	}
	o.Watch = func() []string {
		x.mu.Lock()
		defer x.mu.Unlock()
		return x.watch
	}
	g, err := New(o)
	if err != nil {
		m.t.Fatal(err)
	}
	x.Gossip, x.stop = g, m.run(g)
	return x
}

// run lets it run until the test ends, or the result is called.
func (m *mesh) run(g *Gossip) (stop func()) {
	stop = launch(m.t, g)
	m.t.Cleanup(stop)
	return stop
}

// launch lets it run until stop is called.
func launch(t testing.TB, g *Gossip) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() { defer close(done); g.Run(ctx) }()
	return sync.OnceFunc(func() {
		cancel()
		if err := g.Close(); err != nil {
			t.Error(err)
		}
		<-done
	})
}

func (x *member) status(id string) core.Health {
	for _, p := range x.Peers() {
		if p.ID == id {
			return p.Health
		}
	}
	return core.HealthUnknown
}

func (x *member) sees(id string, h core.Health) {
	x.t.Helper()
	poll.Within(x.t, within, fmt.Sprintf("%s sees %s %s, but %s", x.options.Name, id, h, x.status(id)), func() bool {
		return x.status(id) == h
	})
}

// told is all that was delivered of a member.
func (x *member) told(id string) []core.GossipNews {
	x.mu.Lock()
	defer x.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(x.news), func(n core.GossipNews) bool { return n.MemberID != id })
}

// healths are the states of health that were delivered of a member, repetitions left out.
func (x *member) healths(id string) []core.Health {
	var found []core.Health
	for _, n := range x.told(id) {
		if len(found) == 0 || found[len(found)-1] != n.Health {
			found = append(found, n.Health)
		}
	}
	return found
}

func TestJoinLeaveRejoin(t *testing.T) {
	m := newMesh(t)
	a := m.start(m.options("a"))
	b := m.start(m.options("b", a.Address()))
	c := m.start(m.options("c", a.Address(), "127.0.0.1:1"))
	for _, x := range []*member{a, b, c} {
		for _, id := range []string{"a", "b", "c"} {
			x.sees(id, core.HealthAlive)
		}
	}
	got := c.Peers()[1]
	said := &nodepb.Profile{ClusterId: "demo", Role: "node", Region: "eu-1", MeshVersion: "1.0.0", Http3: true, Labels: map[string]string{"zone": "a"}, Life: b.life}
	if got.ID != "b" || !proto.Equal(got.Profile, said) || !got.Supported || got.Address != b.Address() || got.LastSeen.IsZero() {
		t.Errorf("c knows of b: %+v", got)
	}

	if err := b.Leave(5 * time.Second); err != nil {
		t.Fatal(err)
	}
	b.stop()
	a.sees("b", core.HealthLeft)
	c.sees("b", core.HealthLeft)
	for _, x := range []*member{a, c} {
		poll.Within(t, within, x.options.Name+" is told that b left", func() bool { return slices.Contains(x.healths("b"), core.HealthLeft) })
		if told := x.healths("b"); told[len(told)-1] != core.HealthLeft {
			t.Errorf("%s was told %v of b, which said farewell", x.options.Name, told)
		}
	}

	again := m.options("b", a.Address())
	b = m.start(again)
	a.sees("b", core.HealthAlive)
	c.sees("b", core.HealthAlive)
	b.sees("c", core.HealthAlive)
}

func TestKilledMemberIsDeadAndComesBack(t *testing.T) {
	m := newMesh(t)
	a := m.start(m.options("a"))
	b := m.start(m.options("b", a.Address()))
	a.sees("b", core.HealthAlive)
	address := b.Address()
	b.stop()
	a.sees("b", core.HealthDead)
	poll.Within(t, within, "a is told", func() bool {
		h := a.healths("b")
		return h[len(h)-1] == core.HealthDead
	})
	o := m.options("b", a.Address())
	o.Listen = address
	m.start(o)
	a.sees("b", core.HealthAlive)
}

func TestSeedThatComesUpLater(t *testing.T) {
	m := newMesh(t)
	first := m.start(m.options("a"))
	address := first.Address()
	first.stop()
	b := m.start(m.options("b", address))
	poll.Within(t, within, "b has tried in vain", func() bool { return b.Stats().JoinsFailed > 1 })
	o := m.options("a")
	o.Listen = address
	a := m.start(o)
	b.sees("a", core.HealthAlive)
	a.sees("b", core.HealthAlive)
}

// Rounds pause while there is nothing to say, and news ends the pause. Neither probes nor full
// exchanges carry it here.
func TestIdleRoundsPause(t *testing.T) {
	for _, m := range []*mesh{newMesh(t), {t: t}} {
		start := func(id string) *member {
			o := m.options(id)
			o.ProbeInterval, o.PushPullInterval = time.Hour, time.Hour
			g := must[*Gossip](t)(New(o)) // not run, so it joins nobody by itself
			t.Cleanup(func() { _ = g.Close() })
			return &member{Gossip: g, t: t}
		}
		paused := func(want int) {
			poll.Within(t, within, fmt.Sprint(want, " members pause"), func() bool {
				stacks := make([]byte, 1<<20)
				return bytes.Count(stacks[:runtime.Stack(stacks, true)], []byte("gossip.delegate.GetBroadcasts(")) == want
			})
		}
		paused(0)
		a, b, c := start("a"), start("b"), start("c")
		if err := b.join(a.Address()); err != nil {
			t.Fatal(err)
		}
		paused(2)
		if err := c.join(a.Address()); err != nil {
			t.Fatal(err)
		}
		b.sees("c", core.HealthAlive)
		paused(3)
		if err := errors.Join(c.Leave(within), a.Close(), b.Close(), c.Close()); err != nil {
			t.Fatal(err)
		}
	}
}
