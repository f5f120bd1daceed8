package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"
)

// registrarFails takes away the server that orders the log, while members live on. It runs six clusters at once.
// Some of leaderd's members have a TTL of 500 ms, which halves the nodes' heartbeat interval.
func registrarFails(b *bench) {
	var outages []*outage
	for _, s := range b.systems {
		outages = append(outages, newOutage(b, s, "registrar killed", sites{}))
		if host == ownAddress {
			outages = append(outages, newOutage(b, s, "registrar's host gone", sites{b.newPlace(), b.newPlace(), b.newPlace()}))
		}
	}
	if host != ownAddress {
		b.report.remark("registrar", "its host gone: skipped: needs root, to make network namespaces")
	}
	b.watchPauses()
	for round := range b.times(20, 1) {
		for _, o := range outages {
			o.prepare(b, round)
		}
		// One after the other, while those before may still wait for a lease to end.
		each(len(outages), len(outages), func(i int) {
			time.Sleep(time.Duration(i)*time.Second + rand.N(400*time.Millisecond))
			outages[(i+round)%len(outages)].strike(b)
		})
		for _, o := range outages {
			o.mend()
		}
	}
}

// outage is one way to lose the registrar, at one cluster.
type outage struct {
	system     *system
	cluster    cluster
	name       string
	at         sites
	bystanders []*leaders
	resigns    member
	takes      member

	// Of a round.
	registrar int
	doomed    *process // leads beside the registrar, on the same host
	leader    *standing
	successor *standing
	standby   *standing // of the doomed
}

func newOutage(b *bench, s *system, name string, at sites) *outage {
	c := b.startAt(s, at)
	o := &outage{system: s, cluster: c, name: name, at: at, resigns: b.join(c, "resigns", 2*time.Second), takes: b.join(c, "takes", 2*time.Second)}
	for _, ttl := range []time.Duration{2 * time.Second, time.Second, 500 * time.Millisecond} {
		if ttl >= s.minTTL {
			o.bystanders = append(o.bystanders, newLeaders(b, c, ttl, 10))
		}
	}
	return o
}

func (o *outage) prepare(b *bench, round int) {
	scope, doomed := fmt.Sprintf("job-%d", round), fmt.Sprintf("doomed-%d", round)
	o.registrar = o.cluster.registrar()
	o.leader = o.resigns.stand(scope, newActs(1))
	next("the leader", o.leader.acts[0])
	o.doomed = hold(b, post{o.cluster.pass(doomed, 2*time.Second), doomed, 1}, o.at[o.registrar])
	o.successor, o.standby = o.takes.stand(scope, newActs(1)), o.takes.stand(doomed, newActs(1))
	for _, x := range o.bystanders {
		x.refresh()
	}
}

func (o *outage) strike(b *bench) {
	for _, x := range o.bystanders {
		x.look()
		x.explain(x.stands)
		f := figure{What: fmt.Sprintf("no fault, healthy leaders with TTL %v deposed", x.ttl), Unit: "%"}
		b.report.add(o.system.name, f, 100-100*float64(len(x.leading))/float64(len(x.stands)))
	}
	began := time.Now()
	if site := o.at[o.registrar]; site != nil {
		site.cut(outward, inward)
	} else {
		o.cluster.servers()[o.registrar].Kill()
		o.doomed.Kill()
	}
	var command, handedOver, replaced time.Time
	together(
		func() { command = o.commandWorks() },
		func() { o.leader.withdraw() },
		func() { handedOver = next("a successor", o.successor.acts[0]) },
		func() { replaced = next("a replacement", o.standby.acts[0]) },
	)
	add := func(what string, at time.Time) {
		b.replaced(o.system.name, figure{What: o.name + ", " + what, Unit: "ms"}, began, at)
	}
	add("until a command works again", command)
	add("until a pending handover completes", handedOver)
	add("until a leader on the same host is replaced, TTL 2s", replaced)
	time.Sleep(500 * time.Millisecond) // whoever loses a lease of 2 s by this has lost it
	for _, x := range o.bystanders {
		f := figure{What: fmt.Sprintf("%s, healthy leaders with TTL %v deposed", o.name, x.ttl), Unit: "%"}
		b.report.add(o.system.name, f, x.deposed()...)
	}
}

func (o *outage) mend() {
	o.successor.withdraw()
	o.standby.withdraw()
	server := o.cluster.servers()[o.registrar]
	if site := o.at[o.registrar]; site != nil {
		server.Kill()
		o.doomed.Kill()
		site.mend()
	}
	server.start()
	o.cluster.awaitReady()
}

// commandWorks tries at the other servers, 100 ms at each, until one does what is asked.
func (o *outage) commandWorks() time.Time {
	try := 0
	await("a command", func() bool {
		try++
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		return o.cluster.command(ctx, (o.registrar+1+try%2)%3) == nil
	})
	return time.Now()
}
