package main

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

const (
	idleTTL, idleRunTTL = 2, 4 // seconds; the second is the default of omnirelay run
	// idleWindow holds a whole number of everybody's renewals.
	idleWindow = 12 * time.Second
	// idleCommand names the line of omnirelay run and etcdctl lock.
	idleCommand = "a command"
)

// idler is a process that leads one scope and does nothing else.
type idler struct {
	*process
	system string
	figure figure
}

type idleBench struct {
	*bench
	idlers []idler
}

// idle measures the CPU time of idle leaders with their helper processes, all at the same time.
func idle(b *bench) {
	d, own := &idleBench{bench: b}, b.systems[0]
	c := b.keep(own.crowded).(*oursCluster)
	d.startOurs(c, own.name, "..", value(os.Executable()), own.omnirelay)
	d.startPinger(c, value(os.Executable()))
	if b.baseline != "" {
		path, version, err := programOf(b.baseline, "version")
		must(err)
		b.report.Systems[baseline] = version
		d.startOurs(c, baseline, filepath.Join(path, "../.."), b.mesh.program, path)
	}
	if i := slices.IndexFunc(b.systems, func(s *system) bool { return s.name == "etcd" }); i >= 0 {
		d.startEtcd(b.start(b.systems[i]).(*etcdCluster))
	}
	b.settle()
	for range min(b.times(10, 1), 20) { // a holder ends after five minutes
		before, began := make([]float64, len(d.idlers)), time.Now()
		for i, m := range d.idlers {
			before[i] = cpuOfTree(m.PID())
		}
		time.Sleep(idleWindow)
		for i, m := range d.idlers {
			m.mustRun()
			b.report.add(m.system, m.figure, 1000*(cpuOfTree(m.PID())-before[i])/time.Since(began).Seconds())
		}
	}
}

// startOurs starts the members of one checkout. It skips a program whose path is empty.
func (d *idleBench) startOurs(c *oursCluster, system, root, holder, omnirelay string) {
	inCluster := func(id string, command ...string) []string {
		return append([]string{"env", "-u", "OMNIRELAY_WITNESS", client.ClusterVariable + "=" + d.clusterDirectory(c, id, "")}, command...)
	}
	if holder != "" {
		d.holdIdle(c, system, holder)
	}
	for _, l := range d.languagesIn(root) {
		id := l.scope + "-" + system
		d.lead(system, l.name, "acts", inCluster(id, l.member(id, idleTTL)...)...)
	}
	if id := "run-" + system; omnirelay != "" {
		d.lead(system, idleCommand, "acts", inCluster(id, omnirelay, "run", "--scope", id, "--", "sh", "-c", "echo acts; exec sleep 600")...)
	}
}

func (d *idleBench) startEtcd(c *etcdCluster) {
	const system = "etcd"
	server, ttl := c.endpoints[0], fmt.Sprint(idleTTL)
	d.holdIdle(c, system, value(os.Executable()))
	if python, found := d.etcdForPython(); found {
		d.lead(system, "Python", "acts", python, "-B", "members/etcd_member.py", "python", ttl, server)
	}
	if forNode, found := d.etcdForNode(); found {
		d.lead(system, "Node.js", "acts", "node", "members/etcd_member.cjs", "node", ttl, server, forNode)
	}
	if d.hasEtcdClient("etcdctl", "version") {
		d.lead(system, idleCommand, "command/", "etcdctl", "--endpoints", server, "lock", "--ttl", fmt.Sprint(idleRunTTL), "command")
	}
}

// holdIdle starts a build of this program as the member in Go.
func (d *idleBench) holdIdle(c cluster, system, program string) {
	id := "go-" + system
	d.lead(system, "Go", held, program, holderCommand, string(value(json.Marshal(post{c.pass(id, idleTTL*time.Second), id, 1}))))
}

// lead starts a member, and returns once it has printed the text that shows that it leads.
func (d *idleBench) lead(system, kind, text string, command ...string) {
	p := &process{name: kind + " of " + system, command: command, log: filepath.Join(d.dir, fmt.Sprint(len(d.idlers), ".idle"))}
	p.start()
	d.cleanup = append(d.cleanup, p.Kill)
	await(p.name+" leads", func() bool {
		p.mustRun()
		return bytes.Contains(value(os.ReadFile(p.log)), []byte(text))
	})
	d.idlers = append(d.idlers, idler{p, system, figure{What: "an idle leader: " + kind, Unit: "ms of CPU a second"}})
}
