package main

import (
	"context"
	"fmt"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// mostClients is how many clients subscribers have at most: one each, like services of their own,
// up to here.
const mostClients = 1000

// fanout is how long it takes until every subscriber knows who was elected. Systems do not take turns here: a thousand idle
// connections of one would slow the other.
func fanout(b *bench) {
	for _, n := range []int{b.size(1000, 100), b.size(10_000, 1000)} {
		for _, s := range b.recommended() {
			c := b.start(s)
			first, ours := c.(*oursCluster)
			if ours {
				first.readBy = transport.OnlyHTTP3 // with a fallback, many readers that start together would use HTTP/2
			}
			b.tellAll(s.name, c, n)
			if ours { // etcd's readers have HTTP/2
				c = b.start(s)
				c.(*oursCluster).readBy = transport.OnlyHTTP2
				b.tellAll(s.name+", HTTP/2", c, n)
			}
		}
	}
}

// tellAll measures one system. Subscribers that share clients can be more than this machine sustains: if the CPU is full, their
// connections time out, and the handshakes keep it full. That is a result, so it becomes a remark and the row continues.
func (b *bench) tellAll(system string, c cluster, n int) {
	var err error
	func() {
		defer recoverFailure(&err)
		b.timeEvents(system, c, n)
	}()
	if n <= mostClients {
		must(err)
	} else if err != nil {
		b.report.remark("fanout", fmt.Sprintf("%s has no result for %d subscribers: %v", displayName(system), n, err))
	}
	b.cleanUp()
}

func (b *bench) timeEvents(system string, c cluster, n int) {
	deadline := time.Now().Add(2 * patience)
	checkTime := func() {
		if time.Now().After(deadline) {
			must(fmt.Errorf("it did not finish within %v", 2*patience))
		}
	}
	f := figure{What: "fan-out: from a campaign until the last subscriber knows the leader", Unit: "ms", By: "subscribers", At: float64(n)}
	told := make(chan string, 2*n)
	ctx, cancel := context.WithCancel(context.Background())
	b.cleanup = append(b.cleanup, cancel)
	clients := min(n, mostClients)
	for range clients {
		checkTime()
		c.subscribe(ctx, n/clients, told)
	}
	m := b.join(c, "leader", 10*time.Second)
	for round := range 1 + b.times(50, 5) {
		checkTime()
		began, scope := time.Now(), fmt.Sprint(subscribed, round)
		m.stand(scope, newActs(1))
		for range n {
			for next("a subscriber", told) != scope {
			}
		}
		if round > 0 { // the first opens the session
			b.report.add(system, f, ms(time.Since(began)))
		}
		time.Sleep(50 * time.Millisecond)
	}
}
