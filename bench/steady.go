package main

import (
	"fmt"
	"time"
)

// steady is what servers take while nothing changes, by scopes of one member and by members that
// lead one scope each.
func steady(b *bench) {
	clusters := map[string]cluster{}
	for _, s := range b.systems {
		start := s.idle
		if start == nil {
			start = func(dir string) cluster { return s.start(dir, sites{}) }
		}
		clusters[s.name] = b.keep(start)
	}
	b.look(clusters, nil, "idle with default settings", figure{})
	b.cleanUp()

	for _, s := range b.systems {
		clusters[s.name] = b.start(s)
	}
	b.look(clusters, nil, "idle without members", figure{})
	for _, n := range []int{1000, 10_000} {
		var leaving []func()
		lead := map[string]*leaders{}
		for name, c := range clusters {
			prefix := fmt.Sprintf("many-%d", n)
			m := b.join(c, prefix, 2*time.Second)
			c.declare(prefix, n)
			stands := m.stand(prefix, newActs(n))
			for i := range n {
				next("a leader", stands.acts[i])
			}
			lead[name] = &leaders{bench: b, stands: []*standing{stands}}
			leaving = append(leaving, func() { m.close(); c.retire(scopesOf(prefix, n)) })
		}
		b.look(clusters, lead, "steady", figure{By: "scopes of one member", At: float64(n)})
		together(leaving...)
	}
	b.cleanUp()

	for _, s := range b.recommended() { // one by one: so many members take a good part of the machine
		c := b.start(s)
		l := newLeaders(b, c, 2*time.Second, 0)
		for _, n := range []int{100, b.size(900, 300)} {
			l.grow(n)
			l.refresh() // while many join, some lose their lease
			b.look(map[string]cluster{s.name: c}, map[string]*leaders{s.name: l}, "steady", figure{By: "members with a scope each", At: float64(n)})
		}
		b.cleanUp()
	}
}

// settle waits until the servers have finished the work that a row has just caused.
func (b *bench) settle() { time.Sleep(time.Duration(b.size(7500, 750)) * time.Millisecond) }

// look watches what the servers of all clusters take for a while. Where leaders are lost nothing is
// noted: it was no steady state.
func (b *bench) look(clusters map[string]cluster, lead map[string]*leaders, state string, f figure) {
	window := time.Duration(b.times(30, 3)) * time.Second
	b.settle()
	before := map[string]use{}
	for name, c := range clusters {
		before[name] = useOf(c.servers())
		if lead != nil {
			lead[name].look()
		}
	}
	time.Sleep(window)
	for name, c := range clusters {
		now := useOf(c.servers())
		cpu, memory := f, f
		cpu.What, cpu.Unit = state+": CPU of all servers", "s per minute"
		memory.What, memory.Unit = state+": resident memory of a server", "MiB"
		b.report.add(name, cpu)
		b.report.add(name, memory)
		if lead != nil && (len(lead[name].leading) < len(lead[name].stands) || lead[name].deposed()[0] > 0) {
			b.report.remark("steady", fmt.Sprintf("%s, %v %s: not counted: some members lost their lease", name, f.At, f.By))
			continue
		}
		b.report.add(name, cpu, (now.cpu-before[name].cpu)*60/window.Seconds())
		b.report.add(name, memory, now.rss/float64(len(c.servers())))
		memory.What = state + ": private memory of a server and its witness"
		b.report.add(name, memory, now.private/float64(len(c.servers())))
	}
}
