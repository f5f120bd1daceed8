package main

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// packagesTTL is so long that a member which waited for its next keepalive would take seconds.
const packagesTTL = 60 // seconds

var (
	transferFigure = figure{What: "a transfer is requested until the successor acts", Unit: "ms"}
	returnFigure   = figure{What: "the leader's work returns until the successor acts", Unit: "ms"}
)

// packages times the successors of Python and Node.js leaders, after handovers and after crashes that a witness reports.
func packages(b *bench) {
	s := b.systems[0]
	if s.omnirelay == "" {
		b.report.remark(b.report.row, "skipped, because omnirelay is not beside leaderd")
		return
	}
	c := b.start(s).(*oursCluster)
	socket := filepath.Join(b.dir, "packages.sock")
	witness := &process{name: "the witness", log: socket + ".log",
		command: append([]string{s.omnirelay, "witness", "--socket", socket}, c.pass("witness", 0).flags()...)}
	witness.start()
	b.cleanup = append(b.cleanup, witness.Kill)
	await("the witness's socket", func() bool { witness.mustRun(); _, err := os.Stat(socket); return err == nil })

	for _, l := range b.languages() {
		leader := b.startPackaged(c, l, l.scope+"-a", socket)
		leader.said("acts")
		successor := b.startPackaged(c, l, l.scope+"-b", socket)
		for range b.times(50, 10) {
			rest()
			began := monotonic()
			value(c.registry(0).Transfer(context.Background(), &controlpb.TransferRequest{Scope: l.scope, ToMember: successor.name}))
			acts := successor.said("acts")
			b.report.add(l.name, transferFigure, ms(acts-began))
			b.report.add(l.name, returnFigure, ms(acts-leader.said("stops")))
			leader, successor = successor, leader
		}
		for range b.times(20, 5) {
			rest()
			began := monotonic()
			leader.Kill()
			b.report.add(l.name, killedFigure, ms(successor.said("acts")-began))
			leader, successor = successor, b.startPackaged(c, l, leader.name, socket)
		}
		leader.Kill()
		successor.Kill()
	}
}

// language is how to run the member of a package.
type language struct {
	name, scope, extension string
	leader, jobs           []string // arguments of env, for a leader and for a caller of jobs
}

// member returns the arguments of env for a leader.
func (l language) member(scope string, ttlSeconds int) []string {
	return append(slices.Clip(l.leader), scope, strconv.Itoa(ttlSeconds))
}

// languages returns those whose interpreter and package are there.
func (b *bench) languages() []language { return b.languagesIn("..") }

// languagesIn is like languages for the packages of any checkout.
func (b *bench) languagesIn(root string) (all []language) {
	pythonPath, unpacked := "PYTHONPATH="+filepath.Join(root, "clients/python/src"), value(os.MkdirTemp(b.dir, "package"))
	if _, err := exec.LookPath("python3"); err == nil {
		all = append(all, language{"Python", "python", "py",
			[]string{pythonPath, "python3", "-B", "members/member.py"},
			[]string{pythonPath, "python3", "-B", "members/jobs.py"}})
	} else {
		b.report.remark(b.report.row, "Python is skipped, because python3 is not installed")
	}
	tarballs := value(filepath.Glob(filepath.Join(root, "bin/omnirelay-leadership-*.tgz")))
	if _, err := exec.LookPath("node"); err != nil || len(tarballs) == 0 {
		b.report.remark(b.report.row, "Node.js is skipped; it needs node, and the result of `ci/clients-node build bin`")
		return all
	}
	must(exec.Command("tar", "-C", unpacked, "-xzf", tarballs[len(tarballs)-1]).Run())
	entry := filepath.Join(unpacked, "package/dist/esm/index.js")
	return append(all, language{"Node.js", "node", "mjs",
		[]string{"node", "members/member.mjs", entry}, []string{"node", "members/jobs.mjs", entry}})
}

// packaged is a member that uses a package.
type packaged struct {
	*process
	read int // lines of its log
}

// clusterDirectory returns a new directory with the cluster file of a member.
func (b *bench) clusterDirectory(c *oursCluster, id, witness string) string {
	dir, p, file := value(os.MkdirTemp(b.dir, id)), c.pass(id, 0), c.File()
	file.Clients, file.Witness = map[string]*client.ClusterClient{"member": {Cert: p.Cert, Key: p.Key}}, witness
	must(os.WriteFile(filepath.Join(dir, client.ClusterFile), localcluster.Encode(file), 0o600))
	return dir
}

// startPackaged starts a member, and returns once it has a session.
func (b *bench) startPackaged(c *oursCluster, l language, id, witness string) *packaged {
	dir := b.clusterDirectory(c, id, witness)
	m := &packaged{process: &process{name: id, log: filepath.Join(dir, "member.log"),
		command: append([]string{"env", "-u", "OMNIRELAY_WITNESS", client.ClusterVariable + "=" + dir}, l.member(l.scope, packagesTTL)...)}}
	m.start()
	b.cleanup = append(b.cleanup, m.Kill)
	await("a session of "+id, func() bool {
		m.mustRun()
		list := value(c.registry(0).ListSessions(context.Background(), &controlpb.ListSessionsRequest{Linearizable: true}))
		return slices.ContainsFunc(list.Sessions, func(s *controlpb.Session) bool { return s.MemberId == id })
	})
	rest() // for its first keepalive and its connection to the witness
	return m
}

// said waits for the member's next line that starts with a word, and returns the time in that line.
func (m *packaged) said(word string) (at time.Duration) {
	time.Sleep(50 * time.Millisecond) // polling at once would take CPU time from what is measured
	await(fmt.Sprintf("%s %s", m.name, word), func() bool {
		m.mustRun()
		lines := strings.Split(string(value(os.ReadFile(m.log))), "\n")
		for m.read < len(lines)-1 {
			number, found := strings.CutPrefix(lines[m.read], word+" ")
			if m.read++; found {
				at = time.Duration(value(strconv.ParseInt(number, 10, 64)))
				return true
			}
		}
		return false
	})
	return at
}

// monotonic reads the clock whose times the members print.
func monotonic() time.Duration {
	var now unix.Timespec
	must(unix.ClockGettime(unix.CLOCK_MONOTONIC, &now))
	return time.Duration(now.Nano())
}
