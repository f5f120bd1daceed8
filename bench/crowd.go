package main

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"
)

// crowdTTL is the TTL of a crowd's members. With a shorter one, the keepalives alone would fill this machine.
const crowdTTL = 30 * time.Second

const crowdPatience = 5 * time.Minute

// crowd connects thousands of members at once, beside leaders whose leases must survive that.
func crowd(b *bench) {
	sizes := []int{1000, 9_900}
	if b.quick {
		sizes = []int{500}
	}
	if b.crowds != nil {
		sizes = b.crowds
	}
	for _, n := range sizes {
		for _, s := range b.recommended() {
			b.admitCrowd(s, n)
			b.cleanUp()
		}
	}
}

func (b *bench) setCrowds(list string) error {
	for text := range strings.SplitSeq(list, ",") {
		n, err := strconv.Atoi(text)
		if err != nil || n < 1 {
			return fmt.Errorf("invalid size %q; want a positive number", text)
		}
		b.crowds = append(b.crowds, n)
	}
	return nil
}

// fitOpenFiles gives each etcd client one server if this process cannot open enough files. Unlike leaderd's SDK, such a
// client connects to every server that it knows.
func (b *bench) fitOpenFiles(passes []pass) {
	const reserve = 1000
	var files syscall.Rlimit
	must(syscall.Getrlimit(syscall.RLIMIT_NOFILE, &files))
	servers := passes[0].Endpoints
	if passes[0].System != "etcd" || float64(len(passes)*len(servers)+reserve) <= float64(files.Cur) {
		return
	}
	for i := range passes {
		passes[i].Endpoints = []string{servers[i%len(servers)]}
	}
	b.report.remark("crowd", fmt.Sprintf("each of %d etcd clients uses one server, to fit into %d open files", len(passes), files.Cur))
}

func (b *bench) admitCrowd(s *system, n int) {
	c := b.keep(s.crowded)
	if o, ours := c.(*oursCluster); ours {
		b.report.add(theMachine, figure{What: "floor: 1,000 handshakes with mutual TLS", Unit: "s"}, o.bareHandshakes(1000).Seconds())
	}
	bystanders := newLeaders(b, c, crowdTTL, 50)
	passes := make([]pass, n)
	each(n, 2, func(i int) { passes[i] = c.pass(fmt.Sprint("crowd-", i), crowdTTL) })
	b.fitOpenFiles(passes)
	bystanders.look()
	all, members := &leaders{bench: b, ttl: crowdTTL, stands: make([]*standing, n)}, make([]member, n)
	serverCPU, memberCPU, began := useOf(c.servers()).cpu, cpuSeconds(os.Getpid()), time.Now()
	each(n, n, func(i int) {
		members[i] = b.adopt(passes[i].join())
		all.stands[i] = members[i].stand(passes[i].ID, newActs(1))
	})
	waits, overdue := make([]float64, n), time.After(crowdPatience)
	for i, stands := range all.stands {
		select {
		case at := <-stands.acts[0]:
			waits[i] = at.Sub(began).Seconds()
		case <-overdue:
			must(fmt.Errorf("%s: member %d does not lead after %v", s.name, i, crowdPatience))
		}
	}
	serverCPU, memberCPU = useOf(c.servers()).cpu-serverCPU, cpuSeconds(os.Getpid())-memberCPU
	time.Sleep(time.Duration(b.size(int(crowdTTL), 0))) // a lease that the rush has cost ends by now
	all.leading = all.stands
	add := func(what, unit string, v ...float64) {
		b.report.add(s.name, figure{What: fmt.Sprintf("%d members connect at once, %s", n, what), Unit: unit}, v...)
	}
	add("until a member leads", "s", waits...)
	add("until all lead", "s", slices.Max(waits))
	add("server CPU per member", "ms", 1000*serverCPU/float64(n))
	add("client CPU per member", "ms", 1000*memberCPU/float64(n))
	add("their leases lost", "%", all.deposed()...)
	add("earlier leaders deposed", "%", bystanders.deposed()...)
}
