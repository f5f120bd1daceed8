//go:build setup

package swarm

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/member/shardset"
	"github.com/omnirelay/leadership/wire"
)

// An app is the processes that serve a set of shards, or other scopes. One script at a time acts on it.
type app struct {
	d        *drill
	subject  subject
	member   string
	needs    []*need // by shard
	replicas int
	version  version // of the processes that start from now on
	procs    []*proc // that have not been stopped or killed, oldest first
	hired    int
}

// A version is the behaviour of an app's process.
type version struct {
	loads    time.Duration // the longest load of a shard
	capacity int
	address  string                      // that all processes publish; empty: each has its own
	refused  bool                        // a guard refuses the writes of its shards
	lives    time.Duration               // after which the service's work fails; 0 if it does not
	flaw     func(context.Context) error // replaces the load of shard 0, or the start of the service; may be nil
	fatal    chan struct{}               // when it is closed, the service's work fails and its process exits
	stuck    chan struct{}               // the service's work ignores its context until this is closed; may be nil
}

// A need is one scope as its users see it. The history's mu guards it.
type need struct {
	subject subject
	scope   string
	wanted  bool
	served  func() bool
	outage  *outage // the current one
}

func (d *drill) newSet(r *rand.Rand, name string, count, replicas int) *app {
	a := &app{d: d, subject: subject{"set", name}, member: name, replicas: replicas, version: version{loads: time.Second}}
	if d.has(withSlowLoads) {
		a.version.loads = within(r, 5*time.Second, 52*time.Second)
	}
	for shard := range count {
		a.needs = append(a.needs, &need{subject: a.subject, scope: shardset.Scope(name, shard)})
	}
	return a
}

func (d *drill) newService(scope string) *app {
	a := &app{d: d, subject: subject{"scope", scope}, member: strings.ReplaceAll(scope, "/", "-"), replicas: 1}
	a.needs, a.version.fatal = []*need{{subject: a.subject, scope: scope}}, make(chan struct{})
	return a
}

// newTenants returns a service whose one process leads many scopes.
func (d *drill) newTenants(count int) *app {
	a := d.newService("tenant")
	a.subject.name, a.needs = "tenant/*", nil
	for i := range count {
		scope := fmt.Sprint("tenant/", i)
		a.needs = append(a.needs, &need{subject: subject{"scope", scope}, scope: scope})
	}
	return a
}

func (a *app) isSet() bool { return a.subject.label == "set" }

func (a *app) want(wanted bool) {
	a.d.with(func() {
		for _, n := range a.needs {
			n.wanted = wanted
		}
	})
}

func (a *app) start(r *rand.Rand) {
	a.want(true)
	a.hire(r, a.replicas)
}

func (a *app) hire(r *rand.Rand, n int) {
	for range n {
		p, v := a.d.newMember(r, a.member, numbered(a.member, a.hired)), a.version
		a.procs, a.hired, p.capacity = append(a.procs, p), a.hired+1, v.capacity
		a.d.startMember(p, func(c *client.Client) error {
			if a.isSet() {
				return a.work(p, c, v)
			}
			return a.lead(p, c, v)
		}, func(o *client.Options) { o.Address = cmp.Or(v.address, o.Address) })
	}
}

// retire stops the n oldest processes, and waits for their exits.
func (a *app) retire(n int) {
	for _, p := range a.procs[:n] {
		p.stop()
	}
	for _, p := range a.procs[:n] {
		<-p.exited
	}
	a.procs = a.procs[n:]
}

func (a *app) killAll() {
	for _, p := range a.procs {
		p.kill()
	}
	a.procs = nil
}

// install replaces all processes at once.
func (a *app) install(r *rand.Rand, v version) {
	a.retire(len(a.procs))
	a.version = v
	a.start(r)
}

func (d *drill) newMember(r *rand.Rand, member, name string) *proc {
	p := d.newProc(d.ctx, r, member, name)
	if d.cluster != nil {
		p.roundTrip = 0 // the network has its own latency, and more would cost a timer for each write
	}
	return p
}

// startMember runs main in a process. Like a supervisor, it starts main again after an error.
func (d *drill) startMember(p *proc, main func(*client.Client) error, adjust ...func(*client.Options)) {
	p.start(0, func(p *proc) {
		o := p.options()
		for _, f := range adjust {
			f(&o)
		}
		for o.Logger = d.logger; p.ctx.Err() == nil; pause(p.ctx, 5*time.Second) {
			c, err := p.connect(o)
			if err == nil {
				err = main(c)
				c.Close()
			}
			d.with(func() { d.note("%s exits: %v", p, err) })
		}
	})
}

func (a *app) work(p *proc, c *client.Client, v version) error {
	set, err := shards.Open(p.ctx, c, a.member, len(a.needs))
	if err != nil {
		return err
	}
	return set.RunAndDrain(p.ctx, 20*time.Second, shards.Callbacks{Gained: func(ctx context.Context, shard int, _ client.Token) error {
		if shard == 0 && v.flaw != nil {
			return v.flaw(ctx)
		}
		pause(ctx, v.loads*time.Duration(8-shard%5)/8)
		a.d.serve(ctx, p, a.needs[shard])
		if v.refused && shard%8 == 0 {
			go writeInVain(ctx)
		}
		return context.Cause(ctx)
	}})
}

// writeInVain keeps writing to a resource whose guard is far ahead of the registry, and ignores the refusals.
func writeInVain(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, 20*time.Second) {
		request := must(http.NewRequestWithContext(ctx, http.MethodPost, "http://ledger/", nil))
		if answer, err := client.StampRequests(guardAhead{}).RoundTrip(request); err == nil {
			answer.Body.Close()
		}
	}
}

type guardAhead struct{}

func (guardAhead) RoundTrip(r *http.Request) (*http.Response, error) {
	token, _ := client.TokenOf(r.Context())
	w := httptest.NewRecorder()
	w.Header().Set("Content-Type", wire.ProblemContentType)
	w.WriteHeader(http.StatusConflict)
	fmt.Fprintf(w, `{"code": "stale-token", "scope": %q, "fence": %d, "required": %d}`, token.Scope, token.Fence, token.Fence+1<<50)
	return w.Result(), nil
}

func (a *app) lead(p *proc, c *client.Client, v version) error {
	var scopes []client.Scope
	for _, n := range a.needs {
		scopes = append(scopes, client.Scope{ID: n.scope})
	}
	return c.Run(p.ctx, scopes, func(ctx context.Context, t client.Token) error {
		if v.flaw != nil {
			return v.flaw(ctx)
		}
		if v.stuck != nil {
			ctx = context.WithoutCancel(ctx)
		}
		a.d.serve(ctx, p, a.needs[slices.IndexFunc(a.needs, func(n *need) bool { return n.scope == t.Scope })])
		select {
		case <-v.stuck:
			return nil
		case <-time.After(cmp.Or(v.lives, 24*time.Hour)):
			return errWork
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-v.fatal:
			time.AfterFunc(time.Millisecond, p.stop)
			return errWork
		}
	})
}

// serve records that a process serves a scope until ctx ends or the process dies.
func (d *drill) serve(ctx context.Context, p *proc, n *need) {
	if served := func() bool { return ctx.Err() == nil && !p.dead.Load() }; served() {
		d.with(func() { n.served = served; d.check(n) })
	}
}

// check begins or ends the outage of a scope. mu is held.
func (d *drill) check(n *need) {
	switch lacking := n.wanted && (n.served == nil || !n.served()); {
	case lacking && n.outage == nil:
		n.outage = &outage{span{d.now(), forever}, n.subject, n.scope}
		d.outages = append(d.outages, n.outage)
	case !lacking && n.outage != nil:
		n.outage.to, n.outage = d.now(), nil
	}
}

// watchService finds each outage within a second of its start.
func (d *drill) watchService(ctx context.Context) {
	for ; ctx.Err() == nil; pause(ctx, time.Second) {
		d.with(func() {
			for _, a := range d.apps {
				for _, n := range a.needs {
					d.check(n)
				}
			}
		})
	}
}

// awaitServed waits until the apps have been served for a few seconds, so that no further shard is about to move.
func (d *drill) awaitServed(apps ...*app) {
	const limit = 30 * time.Minute
	for from, calm := d.now(), 0; calm < 5; calm++ {
		time.Sleep(time.Second)
		d.with(func() {
			for _, a := range apps {
				if !slices.ContainsFunc(a.needs, func(n *need) bool { return n.outage != nil }) {
					continue
				}
				if d.now() > from+limit {
					d.breach(ruleLed, a.member, "it is not served after %v", limit)
				} else {
					calm = 0
				}
			}
		})
	}
}
