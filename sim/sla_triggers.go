package sim

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// trigger is an event that causes a burst of work.
type trigger struct {
	name   string
	lasts  time.Duration
	inject func(r *recoveryRun)
}

const (
	workersLost = "workers-lost"
	nodePause   = 3 * sec
	// shardsPerSet and shardsPerDeclaration repeat the limits of the API.
	shardsPerSet, shardsPerDeclaration = 10_000, 500
)

func triggersOf(nodes int, store bool) []trigger {
	all := []trigger{
		{"cold-start", 0, (*recoveryRun).coldStart},
		{"nodes-paused", nodePause, (*recoveryRun).pauseNodes},
		{workersLost, 0, (*recoveryRun).killWorkers},
		{"workers-back", 0, (*recoveryRun).startWorkers},
	}
	if nodes > 2 || nodes == 2 && store {
		all = append(all, trigger{"node-lost", 0, func(r *recoveryRun) { r.w.nemesis.registrar().Kill() }})
	}
	return all
}

// Triggers names the events of [Deployment.Recover], in their order. A node is lost only if the cluster can do without it.
func (d *Deployment) Triggers() (names []string) {
	for _, t := range triggersOf(d.Nodes, d.Log == LogCAS) {
		names = append(names, t.name)
	}
	return names
}

func (r *recoveryRun) coldStart() {
	r.w.slowDownNodes()
	r.startWorkers()
	for range r.Nodes {
		r.declareNext()
	}
}

// startWorkers starts those that are down, almost at once.
func (r *recoveryRun) startWorkers() {
	for i, m := range r.w.members {
		if !m.Up {
			r.w.After(time.Duration(r.rng.Int64N(int64(core.KeepaliveInterval(core.DefaultTTL)))), r.clients[i].start)
		}
	}
}

func (r *recoveryRun) declareNext() {
	var specs []*logpb.ScopeSpec
	for ; r.declared < r.Scopes && len(specs) < shardsPerDeclaration; r.declared++ {
		specs = append(specs, &logpb.ScopeSpec{Id: fmt.Sprintf("shard/set%d/%04d", r.declared/shardsPerSet, r.declared%shardsPerSet)})
	}
	if len(specs) > 0 {
		r.declare(specs)
	}
}

// declare repeats a declaration until it succeeds. Like a node, it then waits for as long as that took before the next.
func (r *recoveryRun) declare(specs []*logpb.ScopeSpec) {
	w, began, done := r.w, r.w.Now, false
	request := w.workload.submit(declaration(specs...), 0)
	request.then = func(result *core.Result) {
		if done = core.Code(result.Code) == core.CodeOK; done {
			w.After(min(time.Duration(w.Now-began), sec), r.declareNext)
		}
	}
	w.After(maxTries*sec, func() {
		if !done {
			request.done = true
			r.declare(specs)
		}
	})
}

func (r *recoveryRun) pauseNodes() {
	for _, node := range r.w.replicas {
		node.freeze(nodePause)
	}
}

func lostWorkers(all int) int { return (all + 1) / 3 }

func (r *recoveryRun) killWorkers() {
	for _, m := range r.w.members[:lostWorkers(r.Members)] {
		m.Kill()
	}
}
