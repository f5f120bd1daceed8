package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// A registrar with all sessions and scopes that there may be, where nothing changes but a hand-over
// now and then: each iteration is a keepalive of every member. What one turn takes bounds how late
// all others are heard.
func BenchmarkTurnsAtTheLimits(b *testing.B) {
	x := newBench(b, 1, func(c *log.Config) { c.SnapshotEntries = 1 << 20 })
	x.run(2 * time.Second)
	n := x.registrar()
	selector := &logpb.Selector{Kind: core.KindShard}
	for i := range core.MaxSessions {
		n.ask(&logpb.Command{RequestId: fmt.Sprint("o", i), Base: n.replica.Registry().Revision(), Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: int64(time.Hour), Stands: []*logpb.Stand{{Selector: selector}}}}})
		if i%200 == 0 {
			x.run(time.Millisecond)
		}
	}
	for i := 0; i < core.MaxScopes; i += 1000 {
		d := &logpb.DeclareScopes{}
		for j := range 1000 {
			d.Scopes = append(d.Scopes, coretest.LongSpec(i+j))
		}
		if r := x.do(&logpb.Command{RequestId: fmt.Sprint("d", i), Base: n.replica.Registry().Revision(), Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}); r.Code != "" {
			b.Fatal(r)
		}
	}
	x.run(core.ColdStart + time.Second)
	if sessions, scopes, vacant := n.replica.Registry().Count(); sessions != core.MaxSessions || scopes != core.MaxScopes || vacant > 0 {
		b.Fatalf("%d sessions, %d scopes, %d vacant", sessions, scopes, vacant)
	}
	const turns = 400 // one each millisecond
	var took []time.Duration
	number := uint64(0)
	for b.Loop() {
		number++
		for i := range turns {
			for s := i * core.MaxSessions / turns; s < (i+1)*core.MaxSessions/turns; s++ {
				n.inbox = append(n.inbox, log.Input{Member: &log.MemberInput{Conn: core.ConnID(s + 1), Message: core.MemberMessage{
					Keepalive: &core.Keepalive{Session: core.SessionID(s + 1), Number: number, ViewPosition: 1 << 60}}}}) // it knows what it leads
			}
			if i%100 == 0 {
				t, _ := n.replica.Registry().Token(coretest.LongSpec(i).Id)
				n.ask(&logpb.Command{RequestId: fmt.Sprint("r", number, i), Base: n.replica.Registry().Revision(), Kind: &logpb.Command_Resign{Resign: &logpb.Resign{
					Session: uint64(t.Session), GivenUp: []*logpb.Leadership{{Scope: t.Scope, Fence: t.Fence}}}}})
			}
			x.now = x.now.Add(time.Millisecond)
			start := time.Now()
			n.turn()
			took = append(took, time.Since(start))
		}
	}
	slices.Sort(took)
	b.ReportMetric(float64(took[len(took)/2].Microseconds()), "µs/turn")
	b.ReportMetric(float64(took[len(took)*99/100].Microseconds()), "µs/turn-p99")
	b.ReportMetric(float64(took[len(took)-1].Microseconds()), "µs/turn-max")
}
