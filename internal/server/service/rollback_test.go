package service

import (
	"context"
	"errors"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// laggingCopy is at revision 0 until a barrier brings it to the registry's revision, 1.
type laggingCopy struct {
	Source
	registry *registry.Registry
	cutOff   error
}

func (c *laggingCopy) View(f func(*registry.Registry, replica.Status)) {
	f(c.registry, replica.Status{})
}

func (c *laggingCopy) ReadBarrier(context.Context) (err error) {
	if err = c.cutOff; err == nil && c.registry.Revision() == 0 {
		_, err = c.registry.Apply(1, 1, nil)
	}
	return err
}

type rollbackCount struct {
	uncounted
	n int
}

func (c *rollbackCount) RollbackSeen(string, core.Claim, string) { c.n++ }

// newCluster returns a registry that its third entry has bootstrapped from the clock.
func newCluster(t *testing.T) *registry.Registry {
	g, jump := registry.New(0), registry.OriginJump(1<<60)
	jump.RequestId = registry.OriginRequestID
	if _, err := g.Apply(3, 1, coretest.Must(proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{jump}}))); err != nil {
		t.Fatal(err)
	}
	return g
}

func TestAMemberThatOutlivesAllDataIsReportedUntilARestore(t *testing.T) {
	const first = 1 << 50
	for name, c := range map[string]struct {
		memory   memory
		restored bool
		want     int
	}{
		"a token of a cluster that counted from 1": {memory: memory{led: []core.Claim{{Scope: "s", Fence: 1}}}, want: 1},
		"a token from the clock":                   {memory: memory{led: []core.Claim{{Scope: "s", Fence: first - 1}}}, want: 1},
		"a standby's revision":                     {memory: memory{revision: 40}, want: 1},
		"a revision from before the bootstrap":     {memory: memory{revision: 2}},
		"a revision of this cluster":               {memory: memory{revision: first}},
		"after a restore":                          {memory: memory{revision: 40, led: []core.Claim{{Scope: "s", Fence: 9}}}, restored: true},
	} {
		g, reports := newCluster(t), &rollbackCount{}
		if c.restored {
			g.Relocate(registry.Relocation{JumpTo: 2 * first})
		}
		s := New(Options{Source: &laggingCopy{registry: g}, Metrics: reports, Window: time.Millisecond})
		s.checkRollback(access.Caller{Member: "m"}, c.memory)
		s.rollbacks.checking.Lock() // waits for the check
		if reports.n != c.want {
			t.Errorf("%s: %d reports, want %d", name, reports.n, c.want)
		}
		s.rollbacks.checking.Unlock()
		s.EndStreams()
	}
}

func TestOnlyWhatAnUpToDateCopyLacksIsARollback(t *testing.T) {
	for name, c := range map[string]struct {
		cluster string
		cutOff  error
		memory  memory
		want    int
	}{
		"a copy that is behind":   {memory: memory{revision: 1}},
		"a copy that is cut off":  {memory: memory{revision: 2}, cutOff: errors.New("no registrar")},
		"direct mode":             {memory: memory{revision: 2}, cluster: core.DirectCluster},
		"a lost revision":         {memory: memory{revision: 2}, want: 1},
		"a lost fencing token":    {memory: memory{led: []core.Claim{{Scope: "s", Fence: 9}}}, want: 1},
		"a token of invalid form": {memory: memory{led: []core.Claim{{Scope: "\n", Fence: 9}}}},
	} {
		reports := &rollbackCount{}
		s := New(Options{Source: &laggingCopy{registry: registry.New(0), cutOff: c.cutOff}, Cluster: c.cluster, Metrics: reports, Window: time.Millisecond})
		for range 2 {
			s.checkRollback(access.Caller{Member: "m"}, c.memory)
			s.rollbacks.checking.Lock() // waits for the check
			if reports.n != c.want {
				t.Errorf("%s: %d reports, want %d", name, reports.n, c.want)
			}
			s.rollbacks.checking.Unlock()
		}
		s.EndStreams()
	}
}
