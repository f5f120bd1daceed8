package service

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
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
