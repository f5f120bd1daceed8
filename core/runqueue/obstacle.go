package runqueue

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// The kinds of [Obstacle]. RunObstacle.kind in the public schema describes them.
const (
	Led           = "led"
	ScopeCordoned = "scope-cordoned"
	Cordoned      = "cordoned"
	Limited       = "limited"
	vacant        = "vacant"
)

// Obstacle is what a caller waits for.
type Obstacle struct {
	Kind string
	// Detail explains it to people. It is empty for a leader, which the last fields describe.
	Detail string
	// EndsTry is true if a caller that must not wait gives up.
	EndsTry bool

	Member, Process string
	SinceNs         int64
	Key             string        // of the leader's run, if any
	LongLease       time.Duration // of that run, if an operator can end it
}

// ObstacleTo returns what keeps a process from being elected for a scope now, or nil. It applies in both modes.
func ObstacleTo(g *registry.Registry, scope string, p registry.Prospect) *Obstacle {
	switch t, led := g.Token(scope); {
	case p.ScopeCordoned:
		return &Obstacle{Kind: ScopeCordoned, EndsTry: true, Detail: "an operator has cordoned the scope"}
	case led:
		return ledBy(g, t)
	case p.CordonedBy != "":
		return &Obstacle{Kind: Cordoned, EndsTry: true, Detail: p.CordonedBy + " is cordoned, so this process cannot be elected"}
	case !p.Selected:
		return &Obstacle{Kind: vacant, Detail: "the scope does not have the kind and the labels that this process asks for"}
	case g.Wait() > 0:
		return &Obstacle{Kind: vacant, Detail: fmt.Sprintf("the registry may have lost writes in a restart, so elections wait %v for old leases to end; "+
			"set the timeout (--timeout) above that, or shorten the TTL (--ttl)", g.Wait())}
	}
	return nil
}

func ledBy(g *registry.Registry, t core.Token) *Obstacle {
	o := &Obstacle{
		Kind: Led, EndsTry: true, Member: t.LeaderID, Process: core.ProcessName(t.Process, t.Session), SinceNs: t.IssuedAtWall,
		Key: g.JobHistory(t.Scope).Running().GetKey(),
	}
	if s, _ := g.Session(t.Session); core.IsJobLease(s.TTL) && g.State().ClusterId == core.DirectCluster {
		o.LongLease = s.TTL
	}
	return o
}
