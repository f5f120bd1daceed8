package lease

import (
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// keeperBench is a keeper with many sessions, of which only the first sends keepalives.
type keeperBench struct {
	t   testing.TB
	k   *Keeper
	now core.Time
	n   uint64
}

func newKeeperBench(t testing.TB, sessions int, ttl time.Duration) *keeperBench {
	g := registry.New(0)
	g.Limit(core.MaxViewBytes, registry.Limits{Sessions: sessions})
	do := func(c *logpb.Command) {
		coretest.Must(g.Apply(g.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{c}})))
	}
	do(&logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	for i := range sessions {
		do(&logpb.Command{RequestId: fmt.Sprint("o", i), Base: g.Revision(), Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: int64(ttl)}}})
	}
	k := NewKeeper(core.DefaultEpsilon)
	k.Begin(1, 0)
	k.Open(1, g, nil, 1)
	k.Tick(1)
	return &keeperBench{t: t, k: k, now: 1}
}

// keepalive sends one keepalive and fails unless it is acknowledged after one check.
func (x *keeperBench) keepalive() {
	x.now++
	x.n++
	x.k.Receive(x.now, 1, 1, &core.Keepalive{Session: 1, Number: x.n})
	x.k.Tick(x.now)
	if !x.k.WantsCheck(x.now, x.now) {
		x.t.Fatal("no check is wanted")
	}
	x.k.Confirmed(x.k.BeginCheck())
	if len(x.k.TakeAcks()) != 1 {
		x.t.Fatal("not acknowledged")
	}
	x.k.Tick(x.now)
	if x.k.WantsCheck(x.now, x.now) {
		x.t.Fatal("another check is wanted")
	}
}

// Iterating over all sessions would show in the allocations, because it sorts their ids.
func TestAKeepaliveCostsNothingForOtherSessions(t *testing.T) {
	allocated := func(sessions int) uint64 {
		x := newKeeperBench(t, sessions, core.MaxTTL)
		x.keepalive()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 100 {
			x.keepalive()
		}
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, all := allocated(1), allocated(core.MaxSessions); all > 2*one {
		t.Errorf("100 keepalives allocate %d bytes beside no other session, %d beside %d", one, all, core.MaxSessions-1)
	}
}

func BenchmarkKeepaliveAmongSessions(b *testing.B) {
	for _, n := range []int{1, 100, core.MaxSessions} {
		b.Run(fmt.Sprint("sessions=", n), func(b *testing.B) {
			x := newKeeperBench(b, n, core.MaxTTL)
			for b.Loop() {
				x.keepalive()
			}
		})
	}
}

// Every session sends its keepalives in time. What one costs must not grow with their number.
func BenchmarkKeepalivesOfAll(b *testing.B) {
	for _, n := range []int{100, 1000, 10_000} {
		b.Run(fmt.Sprint("sessions=", n), func(b *testing.B) {
			x := newKeeperBench(b, n, core.DefaultTTL)
			for i := 0; b.Loop(); i++ {
				x.now = x.now.Add(core.KeepaliveInterval(core.DefaultTTL) / time.Duration(n))
				x.k.Receive(x.now, 1, 1, &core.Keepalive{Session: core.SessionID(i%n + 1), Number: uint64(i + 1)})
				if len(x.k.Tick(x.now)) > 0 {
					b.Fatal("somebody counts as silent")
				}
				x.k.Confirmed(x.k.BeginCheck())
				x.k.TakeAcks()
			}
		})
	}
}
