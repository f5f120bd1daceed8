package main

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/omnirelay/leadership/wire/controlpb"
)

var (
	firstFigure = figure{What: "the first call of a process until it acts", Unit: "ms"}
	childFigure = figure{What: "private memory of the child process", Unit: "MB"}
)

// directPackages times the Python and Node.js packages in direct mode, on a registry that exists.
func directPackages(d *directBench) {
	b := d.bench
	for _, l := range b.languages() {
		url := d.newURL()
		operator := openCopy(url)
		registry := controlpb.NewLeadershipRegistryServiceClient(operator)
		start := func() *packaged {
			m := d.startDirect(l, url)
			await("a session of "+m.name, func() bool {
				m.mustRun()
				list := value(registry.ListSessions(context.Background(), &controlpb.ListSessionsRequest{Linearizable: true}))
				return slices.ContainsFunc(list.Sessions, func(s *controlpb.Session) bool { return s.Process == m.name })
			})
			rest()
			return m
		}
		for range b.times(20, 5) {
			m := d.startDirect(l, url)
			called := m.said("calls")
			b.report.add(l.name, firstFigure, ms(m.said("acts")-called))
			m.Kill()
			rest()
		}
		leader := start()
		leader.said("acts")
		successor := start()
		for range b.times(50, 10) {
			rest()
			value(registry.Transfer(context.Background(), &controlpb.TransferRequest{Scope: l.scope, ToMember: "member." + l.extension, ToProcess: successor.name}))
			b.report.add(l.name, returnFigure, ms(successor.said("acts")-leader.said("stops")))
			leader, successor = successor, leader
		}
		b.report.add(l.name, childFigure, childMemory(leader.PID()))
		for range b.times(20, 5) {
			began := monotonic()
			leader.Kill()
			b.report.add(l.name, killedFigure, ms(successor.said("acts")-began))
			leader, successor = successor, start()
		}
		leader.Kill()
		successor.Kill()
		must(operator.Close())
	}
}

func (d *directBench) startDirect(l language, url string) *packaged {
	dir := value(os.MkdirTemp(d.dir, l.scope))
	name := filepath.Base(dir)
	m := &packaged{process: &process{name: name, log: filepath.Join(dir, "member.log"), command: append([]string{
		"env", "-u", "OMNIRELAY_WITNESS", "BENCH_STORE=" + url, "OMNIRELAY_PROCESS=" + name,
		"OMNIRELAY_PROGRAM=" + d.system.omnirelay,
	}, l.member(l.scope, packagesTTL)...)}}
	m.start()
	d.cleanup = append(d.cleanup, m.Kill)
	return m
}

// childMemory returns the anonymous memory of a process's only child, in MB. All children share the pages of the program.
func childMemory(pid int) float64 {
	parent, anonymous := fmt.Sprintf("\nPPid:\t%d\n", pid), regexp.MustCompile(`RssAnon:\s*(\d+) kB`)
	for _, path := range value(filepath.Glob("/proc/[0-9]*/status")) {
		if status, err := os.ReadFile(path); err == nil && strings.Contains(string(status), parent) {
			return value(strconv.ParseFloat(string(anonymous.FindSubmatch(status)[1]), 64)) * 1024 / 1e6
		}
	}
	panic("the member has no child process")
}
