//go:build unix

package logtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

var voters = []core.NodeID{1, 2, 3}

// storm: registrars take the log over from one another from its first entry on, while their networks
// fail one by one and the server is paused and killed. Each repeats an append until it knows, as
// core does. In the end everything acknowledged is in the log once, whole and in order, nothing
// refused is, and the entries of one term are of one registrar.
func storm(b *bench) {
	var rivals []*rival
	var proxies []*storeserver.Proxy
	var contend []func(context.Context)
	for _, node := range voters {
		site := b.site
		if b.server != nil {
			var p *storeserver.Proxy
			p, site = b.proxy()
			proxies = append(proxies, p)
		}
		r, rng := &rival{writer: &writer{client: b.at(site), node: node}}, rand.New(rand.NewPCG(b.seed, uint64(node)))
		rivals, contend = append(rivals, r), append(contend, func(ctx context.Context) { r.contend(ctx, rng) })
	}
	past := b.client()
	b.during(func(ctx context.Context) {
		if b.server != nil {
			b.weather(ctx, proxies)
		}
		b.poll(ctx, "a log of several terms", func() bool {
			lead := past.recovered().Lead
			return lead.GetTerm() > 3 && lead.GetLast() > 100
		})
	}, contend...)
	judge(b, past.log(), rivals)
}

// weather makes every kind of fault in turn and mends each.
func (b *bench) weather(ctx context.Context, proxies []*storeserver.Proxy) {
	rng := b.rng()
	faults := []func(*storeserver.Proxy){
		(*storeserver.Proxy).Cut, (*storeserver.Proxy).Cut,
		func(p *storeserver.Proxy) { p.Hold(true) }, func(p *storeserver.Proxy) { p.Hold(true) },
		func(p *storeserver.Proxy) { p.Swallow(true) }, func(p *storeserver.Proxy) { p.Swallow(true) },
		func(*storeserver.Proxy) { b.server.Pause() },
		func(*storeserver.Proxy) { b.server.Kill(); check(b.server.Restart(b.ctx)) },
	}
	for range scale(2) {
		for _, i := range rng.Perm(len(faults)) {
			p := proxies[rng.IntN(len(proxies))]
			faults[i](p)
			rest(ctx, time.Duration(50+rng.IntN(800))*time.Millisecond)
			b.server.Resume()
			p.Clear()
			rest(ctx, time.Duration(rng.IntN(200))*time.Millisecond)
		}
	}
}

// rest waits, but not beyond the end of ctx.
func rest(ctx context.Context, d time.Duration) {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
}

// rival is one of several registrars, and what it was told of its appends.
type rival struct {
	*writer
	acknowledged, refused []string
}

func (r *rival) contend(ctx context.Context, rng *rand.Rand) {
	for n := 0; ctx.Err() == nil; n++ {
		if n%20 == 19 || r.lead.GetHolder() != uint64(r.node) || r.lead.GetIdentity() != r.identity {
			rest(ctx, time.Duration(rng.IntN(60))*time.Millisecond) // some silence, in which another may take over
			r.saw(r.recovered())
		}
		elsewhere := r.lead != nil && r.lead.Identity != r.identity
		if elsewhere { // here a server loses nothing, which is judged in the end
			r.call(&store.Call{Timeout: shortCall, Attest: &store.Attest{Identity: r.identity, Node: r.node}})
		}
		takeOver := elsewhere || r.lead.GetHolder() != uint64(r.node)
		name := fmt.Sprintf("%d/%d", r.node, n)
		a := r.compose(takeOver, name, name+" too")
		a.Adopt, a.Voters = elsewhere, voters
		r.insist(a, name)
	}
}

// insist repeats an append until it is answered, and keeps what became of it. What was
// refused after it had failed may be in the log.
func (r *rival) insist(a *store.Append, name string) {
	reply := r.call(&store.Call{Timeout: shortCall, Append: a})
	failed := reply.Status == store.Failed
	for reply.Status == store.Failed {
		reply = r.call(&store.Call{Timeout: shortCall, Append: a})
	}
	switch {
	case reply.Status == store.Unfit:
		failf("append %s: %s", name, reply.Text)
	case reply.Status == store.OK:
		r.acknowledged = append(r.acknowledged, name)
	case !failed:
		r.refused = append(r.refused, name)
	}
	r.saw(reply)
}

// judge finds in the log what became of everything that was tried.
func judge(b *bench, log *reader, rivals []*rival) {
	place, holders := map[string]int{}, map[uint64]string{}
	named := slices.DeleteFunc(log.entries, func(e *store.Entry) bool { return len(e.Data) == 0 })
	for pair := range slices.Chunk(named, 2) {
		name := string(pair[0].Data)
		if len(pair) < 2 || string(pair[1].Data) != name+" too" || place[name] > 0 {
			failf("the append %s is in the log twice, or not whole", name)
		}
		place[name] = len(place) + 1
		who, _, _ := strings.Cut(name, "/")
		if h := holders[pair[0].Term]; h != "" && h != who {
			failf("term %d has entries of registrars %s and %s", pair[0].Term, h, who)
		}
		holders[pair[0].Term] = who
	}
	for _, r := range rivals {
		before := 0
		for _, name := range r.acknowledged {
			if place[name] <= before {
				failf("%s was acknowledged and is not in the log, or not in order", name)
			}
			before = place[name]
		}
		for _, name := range r.refused {
			if place[name] > 0 {
				failf("%s was refused and is in the log", name)
			}
		}
		b.t.Logf("registrar %d: %d appends acknowledged, %d refused", r.node, len(r.acknowledged), len(r.refused))
	}
}
