//go:build setup

package swarm

import (
	"context"
	"math/rand/v2"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// routines are the operations that must raise no alarm.
var routines = []struct {
	name string
	do   func(*app, *rand.Rand)
}{
	{"rolling deployment", (*app).rollOut},
	{"stop and start", (*app).recreate},
	{"scaling", (*app).scale},
	{"drain", (*app).drain},
	{"planned downtime", (*app).park},
}

func (d *drill) playRoutine(r *rand.Rand) {
	for range 2 {
		time.Sleep(within(r, 10*time.Second, 30*time.Second)) // a worker that stops in its first 10 s has failed
		if d.cluster != nil && r.IntN(4) == 0 {
			d.operation("the nodes restart in turn", func() { d.restartNodes(r) })
			continue
		}
		a, routine := oneOf(r, d.apps[0], oneOf(r, d.apps...)), oneOf(r, routines...)
		d.operation(routine.name+" of "+a.member, func() { routine.do(a, r) })
	}
	time.Sleep(d.plan.scrapeEvery + upTo(r, 30*time.Second))
}

// operation records a cause that excuses no alert.
func (d *drill) operation(what string, do func()) {
	defer d.beginCause(&cause{what: what})()
	do()
	d.awaitServed(d.apps...)
}

// beginCause records that a cause begins now, and returns the function that records its end.
func (d *drill) beginCause(c *cause) (end func()) {
	d.with(func() {
		c.span, c.repaired, d.causes = span{d.now(), forever}, forever, append(d.causes, c)
		d.note("! %s", c.what)
	})
	return func() { d.with(func() { c.to = d.now(); d.note("! over: %s", c.what) }) }
}

func (a *app) rollOut(r *rand.Rand) {
	for range a.replicas {
		a.hire(r, 1)
		time.Sleep(within(r, time.Second, 10*time.Second))
		a.retire(1)
		time.Sleep(a.version.loads)
	}
}

func (a *app) recreate(r *rand.Rand) {
	a.retire(a.replicas)
	time.Sleep(upTo(r, 53*time.Second-a.version.loads))
	a.start(r)
}

func (a *app) scale(r *rand.Rand) {
	n := 1 + r.IntN(2)
	a.hire(r, n)
	time.Sleep(within(r, 15*time.Second, 100*time.Second))
	a.retire(n)
}

func (a *app) drain(r *rand.Rand) {
	a.hire(r, 1)
	a.drainOldest(r)
	time.Sleep(within(r, 15*time.Second, 100*time.Second))
	a.retire(1)
}

func (a *app) drainOldest(r *rand.Rand) {
	a.d.ask(r, "drain "+a.procs[0].name, func(ctx context.Context, c *client.Client, id string) error {
		request := &controlpb.CordonProcessRequest{RequestId: id, MemberId: a.member, Process: a.procs[0].name, Drain: true}
		_, err := controlpb.NewLeadershipPlacementServiceClient(c).CordonProcess(ctx, request)
		return err
	})
}

// park leaves the scopes without leaders for longer than any alert waits: it cordons them, or stops a service.
func (a *app) park(r *rand.Rand) {
	const lasts = 150 * time.Second
	a.want(false)
	if !a.isSet() && r.IntN(2) == 0 {
		a.retire(a.replicas)
		time.Sleep(lasts)
		a.start(r)
		return
	}
	var scopes []string
	for _, n := range a.needs {
		scopes = append(scopes, n.scope)
	}
	a.d.ask(r, "cordon", func(ctx context.Context, c *client.Client, id string) error {
		_, err := controlpb.NewLeadershipScopeCordonServiceClient(c).CordonScopes(ctx, &controlpb.CordonScopesRequest{RequestId: id, Scopes: scopes})
		return err
	})
	time.Sleep(lasts)
	a.want(true)
	a.d.ask(r, "uncordon", func(ctx context.Context, c *client.Client, id string) error {
		_, err := controlpb.NewLeadershipScopeCordonServiceClient(c).UncordonScopes(ctx, &controlpb.UncordonScopesRequest{RequestId: id, Scopes: scopes})
		return err
	})
}

// ask gives an operator's command, which must be accepted.
func (d *drill) ask(r *rand.Rand, text string, call func(ctx context.Context, c *client.Client, id string) error) {
	tool := d.newMember(r, operatorID, operatorID)
	defer tool.stop()
	c := tool.open()
	defer c.Close()
	if !d.command(text, func(ctx context.Context, id string) error { return call(ctx, c, id) }) {
		d.with(func() { d.breach(ruleTrue, text, "the command is refused") })
	}
}

func (d *drill) restartNodes(r *rand.Rand) {
	away := oneOf(r, upTo(r, 28*time.Second), 28*time.Second)
	for _, i := range r.Perm(len(d.targets)) {
		n, t, end := d.cluster.Nodes[i], d.targets[i], func() {}
		if every := d.plan.scrapeEvery; !d.has(withDiscovery) && t.returned > 0 && t.returned/every == d.now()/every {
			end = d.beginCause(&cause{what: n.Name + " stops again before its next scrape", raises: []string{"NodeDown"}})
		}
		if err := n.Node.Close(); err != nil {
			d.t.Errorf("stopping %s: %v", n.Name, err)
		}
		restore := d.dropTarget(i)
		time.Sleep(away)
		n.Start()
		restore()
		t.returned = d.now()
		end()
		if err := n.Node.WaitReady(d.ctx); err != nil {
			d.t.Errorf("starting %s: %v", n.Name, err)
		}
		time.Sleep(within(r, time.Second, 5*time.Second))
	}
}
