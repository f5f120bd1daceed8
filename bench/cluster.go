package main

import (
	"context"
	"net"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/spawn"
)

// cluster is three running servers of one system.
type cluster interface {
	servers() []*process
	awaitReady()
	// registrar is the index of the server that orders the log, as all of them say.
	registrar() int
	// command has a server make something durable.
	command(ctx context.Context, server int) error
	// pass is what a member needs to join.
	pass(id string, ttl time.Duration) pass
	// declare makes n scopes that members may stand for together; retire ends scopes that nobody leads.
	declare(prefix string, n int)
	retire(scopes []string)
	// newcomers has members wait for scopes that are new; the function returned makes one of them.
	newcomers(members []member, prefix string, a acts) (found func(scope int))
	// inherit has members stand for what another leads, so that every scope has a successor.
	inherit(members []member, prefix string, a acts)
	// subscribe has n subscribers on one connection told the scopes that somebody is elected for,
	// if their names begin with subscribed.
	subscribe(ctx context.Context, n int, told chan<- string)
}

const subscribed = "fan-"

// pass says how a member reaches its cluster. It is passed on to members in other processes.
type pass struct {
	System        string // ours or etcd
	Endpoints     []string
	ID            string
	TTL           time.Duration
	CA, Cert, Key string
	Witness       string // the socket of one; empty: none
}

func (p pass) join() member {
	if p.System == "etcd" {
		return joinEtcd(p)
	}
	return joinOurs(p)
}

// member is a client that leads, used as applications use it.
type member interface {
	// stand asks to lead: one scope, or all of a prefix. Several members may tell the same acts.
	stand(prefix string, a acts) *standing
	// close gives everything up.
	close()
}

// acts tell, by scope, when a member began to act as its leader.
type acts []chan time.Time

func newActs(n int) acts {
	a := make(acts, n)
	for i := range a {
		a[i] = make(chan time.Time, 1)
	}
	return a
}

// began tells that a scope is led. What nobody asked for before is forgotten.
func (a acts) began(scope int) {
	now := time.Now()
	for {
		select {
		case a[scope] <- now:
			return
		case <-a[scope]:
		}
	}
}

// standing is a member's candidacy.
type standing struct {
	acts     acts
	deposed  atomic.Int64              // leaderships that ended though this member lives and wanted them
	lostAt   atomic.Pointer[time.Time] // the first of them; only leaderd's members note it
	resign   func(scope int)           // stops acting
	again    func()                    // stands again for what was resigned, where that is not implied
	withdraw func()                    // resigns all, and stands for nothing
}

func scopeOf(prefix string, i, n int) string {
	if n == 1 {
		return prefix
	}
	return prefix + "/" + strconv.Itoa(i)
}

func scopesOf(prefix string, n int) []string {
	all := make([]string, n)
	for i := range all {
		all[i] = scopeOf(prefix, i, n)
	}
	return all
}

// sites are the hosts of the three servers, nil for this one.
type sites [3]*place

// address is a free one that every member and server reaches.
func (p *place) address() string {
	at := host
	if p != nil {
		at = p.far
	}
	return net.JoinHostPort(at, strconv.Itoa(value(spawn.FreePorts(1))))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }
