package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"
)

// shortTTL is the lease that a cluster with default settings is meant to keep on a local network.
const shortTTL = 200 * time.Millisecond

// shortLeases measures what such leases withstand, how soon they fail over, and what they cost.
func shortLeases(b *bench) {
	for _, s := range b.systems {
		if s.minTTL > shortTTL {
			continue
		}
		var at sites
		if host == ownAddress {
			at = sites{b.newPlace(), b.newPlace(), b.newPlace()}
		} else {
			b.report.remark("short", "host gone: skipped: needs root, to make network namespaces")
		}
		c := b.startAt(s, at)
		t := &shortTrial{bench: b, system: s.name, cluster: c, at: at, healthy: newLeaders(b, c, shortTTL, 10)}
		successor := b.join(c, "successor", shortTTL)
		b.watchPauses()
		for round := range b.times(30, 3) {
			t.pauseLeader(round, successor)
			t.loseNode("registrar killed", 0, false)
			if host == ownAddress {
				t.loseNode("follower's host gone", 1+round%2, true)
				t.loseNode("registrar's host gone", 0, true)
			}
		}
		b.cleanUp()
	}
	shortLeaseCost(b)
}

// shortTrial is a cluster with healthy leaders whose leases are short.
type shortTrial struct {
	bench   *bench
	system  string
	cluster cluster
	at      sites
	healthy *leaders
	doomed  int // leaders that were started on a host that vanishes
}

func (t *shortTrial) add(what, unit string, values ...float64) {
	t.bench.report.add(t.system, figure{What: fmt.Sprintf("TTL %v, %s", shortTTL, what), Unit: unit}, values...)
}

// loseNode takes away the registrar, or the node that is offset places after it.
func (t *shortTrial) loseNode(name string, offset int, withHost bool) {
	t.healthy.refresh()
	t.healthy.look()
	victim := (t.cluster.registrar() + offset) % len(t.at)
	var replaced func(fault string, began time.Time)
	if withHost {
		replaced = t.leadAt(t.at[victim])
	}
	time.Sleep(600*time.Millisecond + rand.N(100*time.Millisecond))
	t.add("no fault, healthy leaders deposed", "%", t.healthy.deposed()...)
	server := t.cluster.servers()[victim]
	t.healthy.look()
	began := time.Now()
	if withHost {
		t.at[victim].cut(outward, inward)
	} else {
		server.Kill()
	}
	await("a command", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		return t.cluster.command(ctx, (victim+1)%len(t.at)) == nil
	})
	t.add(name+", until a command works again", "ms", ms(time.Since(began)))
	time.Sleep(shortTTL * 3 / 2) // every lease from before the fault has been renewed or lost
	t.add(name+", healthy leaders deposed", "%", t.healthy.deposed()...)
	if withHost {
		replaced(name, began)
		server.Kill()
		t.at[victim].mend()
	}
	server.start()
	t.cluster.awaitReady()
}

// leadAt starts a leader on a host, and a standby elsewhere, which may choose that host's node. replaced reports the failover.
func (t *shortTrial) leadAt(site *place) (replaced func(fault string, began time.Time)) {
	t.doomed++
	scope := fmt.Sprint("doomed-", t.doomed)
	leader := hold(t.bench, post{t.cluster.pass(scope, shortTTL), scope, 1}, site)
	standby := t.bench.join(t.cluster, scope+"-standby", shortTTL)
	waiting := standby.stand(scope, newActs(1))
	return func(fault string, began time.Time) {
		what := figure{What: fmt.Sprintf("TTL %v, %s, until a leader on that host is replaced", shortTTL, fault), Unit: "ms"}
		t.bench.replaced(t.system, what, began, next("a successor", waiting.acts[0]))
		leader.Kill()
		standby.close()
	}
}

func (t *shortTrial) pauseLeader(round int, successor member) {
	scope := fmt.Sprintf("paused-%d", round)
	leader := hold(t.bench, post{t.cluster.pass(scope, shortTTL), scope, 1}, nil)
	defer leader.Kill()
	waiting := successor.stand(scope, newActs(1))
	defer waiting.withdraw()
	time.Sleep(shortTTL/2 + rand.N(shortTTL/5))
	began := time.Now()
	must(syscall.Kill(leader.PID(), syscall.SIGSTOP))
	what := figure{What: fmt.Sprintf("TTL %v, leader paused, until its successor acts", shortTTL), Unit: "ms"}
	t.bench.replaced(t.system, what, began, next("a successor", waiting.acts[0]))
}

// shortLeaseCost compares the CPU time with that of tuned etcd, whose members have its own shortest TTL.
func shortLeaseCost(b *bench) {
	clusters, lead := map[string]cluster{}, map[string]*leaders{}
	for _, s := range b.systems {
		if s.tuned || s.minTTL <= shortTTL {
			clusters[s.name] = b.start(s)
			lead[s.name] = newLeaders(b, clusters[s.name], max(shortTTL, s.minTTL), 0)
		}
	}
	for _, n := range []int{1, 10} {
		for _, l := range lead {
			l.grow(n)
		}
		b.look(clusters, lead, "TTL 200ms (etcd: 1s)", figure{By: "members with a scope each", At: float64(n)})
	}
}
