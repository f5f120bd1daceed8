package replica

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestTheRegistrarCollectsIdleScopes(t *testing.T) {
	b := newBench(t, 1, func(c *log.Config) {
		c.HeartbeatInterval, c.ElectionTimeout, c.MaxElectionWindow = 200*time.Millisecond, 2*time.Second, time.Minute
	})
	b.run(10 * time.Second)
	opened := b.do(&logpb.Command{RequestId: "open", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: "host", TtlNs: int64(time.Minute), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Id: "job"}, Declare: true}},
	}}})
	b.do(&logpb.Command{RequestId: "close", Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: opened.Session}}})
	revision := b.registry().Revision()
	b.now = b.now.Add(core.MaxIdle - 2*time.Minute)
	b.run(time.Minute)
	if g := b.registry(); !g.Idle("job") || g.Revision() != revision {
		t.Fatalf("idle: %v; %d entries were written while nothing was due", g.Idle("job"), g.Revision()-revision)
	}
	b.run(3 * time.Minute)
	if _, declared := b.registry().Scope("job"); declared {
		t.Error("the idle scope was not collected")
	}
}
