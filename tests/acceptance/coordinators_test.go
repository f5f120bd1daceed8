//go:build setup

package acceptance_test

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	orderShards = 64 // as in examples/coordinator
	stepWithin  = 30 * time.Second
	// decoy is a worker that only stale coordinators assign shards to.
	decoy = "decoy"
)

var orderWorkers = []string{"worker-1", "worker-2", "worker-3"}

// Coordinators move the shards of a service under load, and are paused and killed in turn. Each then tries to give all shards
// to the decoy. The verdict rests on the audit trail and on what the guarded ledger accepted, not on the coordinators' answers.
func TestNoStaleAssignmentTakesEffect(t *testing.T) {
	s := startOrderService(t)
	for i := range 3 {
		s.start("assigner", fmt.Sprint("coordinator-", i+1), orderWorkers...)
	}
	current := s.awaitCoordinator(0)
	s.start("coordinator", decoy, "-ledger", s.ledger, "worker")
	s.await("the decoy campaigning", func() bool {
		all, err := s.client.Processes(t.Context(), "shard/orders/*")
		return err == nil && slices.ContainsFunc(all, func(p client.Process) bool { return p.Name == decoy })
	})
	for _, fault := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL, syscall.SIGSTOP} {
		former := current
		s.processes[former.Process].Signal(fault)
		current = s.awaitCoordinator(former.Fence)
		if fault == syscall.SIGSTOP {
			s.processes[former.Process].Signal(syscall.SIGCONT)
			s.await("the former coordinator's calls", func() bool {
				return strings.Count(s.output(former.Process), fmt.Sprintf(" %d decoy", former.Fence)) == 5
			})
			if !strings.Contains(s.output(former.Process), fmt.Sprintf("refused %d decoy", former.Fence)) {
				t.Errorf("%s got no stale-token error", former.Process)
			}
		} else if _, stale := fence.StaleFrom(s.assignToDecoy(former)); !stale { // like a request that outlived its sender
			t.Error("the call of the killed coordinator got no stale-token error")
		}
		s.awaitAssignedWrite()
	}

	writes, trail := s.evidence()
	if err := errors.Join(trail.Verify(), checkAssignments(trail), checkWrites(trail, writes)); err != nil {
		t.Fatal(err)
	}
	assignments := slices.DeleteFunc(slices.Clone(trail), func(r *record) bool { return !isAssignment(r) })
	t.Logf("%d assignments, %d writes", len(assignments), len(writes))
	checkTheChecks(s, trail, writes)
}

// checkTheChecks shows that each check notices a stale assignment.
func checkTheChecks(s *orderService, trail harness.Trail, writes []write) {
	t := s.t
	late := proto.CloneOf(trail[slices.IndexFunc(trail, isAssignment)])
	if checkAssignments(append(slices.Clone(trail), late)) == nil {
		t.Error("the check accepts an assignment of the first coordinator at the end of the trail")
	}
	if checkWrites(trail, append(slices.Clone(writes), writes...)) == nil {
		t.Error("the check accepts writes under old fencing tokens")
	}
	// A cluster that obeyed a stale coordinator would do what it does here for the current one.
	s.await("the decoy's assignment", func() bool { return s.assignToDecoy(s.coordinator()) == nil })
	s.await("the check noticing the decoy's writes", func() bool {
		writes, trail := s.evidence()
		return errors.Is(checkWrites(trail, writes), errDecoy)
	})
}

type record = controlpb.AuditRecord

func isAssignment(r *record) bool { return r.Kind == core.EventAssigned.String() }

// checkAssignments checks that each assignment was recorded while its coordinator led, and that a process was elected as an
// assignee only under the latest assignment of that shard.
func checkAssignments(trail harness.Trail) error {
	leading, latest := map[string]uint64{}, map[string]*record{}
	for _, r := range trail {
		switch {
		case isAssignment(r):
			if r.CoordinatorFence == 0 || r.CoordinatorFence != leading[r.CoordinatorScope] || r.Process == decoy {
				return fmt.Errorf("a stale assignment was recorded while fence %d led: %v", leading[r.CoordinatorScope], r)
			}
			latest[r.Scope] = r
		case r.Kind == core.EventElected.String():
			leading[r.Scope] = r.FenceToken
			if a := latest[r.Scope]; r.CoordinatorFence != 0 && (a.GetCoordinatorFence() != r.CoordinatorFence || a.GetProcess() != r.Process) {
				return fmt.Errorf("the election %v does not follow the latest assignment, %v", r, a)
			}
		case harness.EndsLeadership(r.Kind):
			delete(leading, r.Scope)
		}
	}
	return nil
}

// write is a line of the ledger.
type write struct {
	scope, process string
	fence          uint64
}

var errDecoy = errors.New("the decoy wrote to the ledger as an assignee")

// checkWrites checks that each write came from the elected process, in the order of the fencing tokens. The decoy may win a
// failover on a busy machine, but must never be elected as an assignee.
func checkWrites(trail harness.Trail, writes []write) error {
	elections, highest := electionsOf(trail), map[string]uint64{}
	for _, w := range writes {
		switch e := elections[w.fence]; {
		case e.GetScope() != w.scope || e.GetProcess() != w.process:
			return fmt.Errorf("the ledger took %+v, but the election under that fence was %v", w, e)
		case w.fence < highest[w.scope]:
			return fmt.Errorf("the ledger took %+v after fence %d", w, highest[w.scope])
		case w.process == decoy && e.CoordinatorFence != 0:
			return fmt.Errorf("%w: %v", errDecoy, e)
		}
		highest[w.scope] = w.fence
	}
	return nil
}

func electionsOf(trail harness.Trail) map[uint64]*record {
	byFence := map[uint64]*record{}
	for _, r := range trail {
		if r.Kind == core.EventElected.String() {
			byFence[r.FenceToken] = r
		}
	}
	return byFence
}

// orderService is a cluster with the ledger, workers and client of examples/coordinator.
type orderService struct {
	t           *testing.T
	dev         *harness.Dev
	dir, ledger string
	client      *client.Client // of the same member as all processes, so that only the fencing token sets coordinators apart
	processes   map[string]*spawn.Process
}

func startOrderService(t *testing.T) *orderService {
	s := &orderService{t: t, dir: t.TempDir(), processes: map[string]*spawn.Process{}}
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", s.dir, "./assigner", "../../examples/coordinator").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	s.dev = harness.StartDev(t)
	file, err := client.ReadCluster(s.dev.Manifest)
	s.must(err)
	s.client, err = client.New(client.Options{Endpoints: file.Endpoints(), TLS: file.Member(), Logger: slog.New(slog.DiscardHandler)})
	s.must(err)
	t.Cleanup(func() {
		_ = s.client.Close() // it leads nothing
		if t.Failed() {
			t.Log(lastLines(s.dir))
		}
	})
	s.start("coordinator", "ledger", "-ledger", "127.0.0.1:0", "ledger")
	s.await("the ledger's address", func() bool {
		_, err := fmt.Sscanf(s.output("ledger"), "listening on %s", &s.ledger)
		return err == nil
	})
	for _, name := range orderWorkers {
		s.start("coordinator", name, "-ledger", s.ledger, "worker")
	}
	s.start("coordinator", "client", "client")
	s.await("the first write", func() bool { return len(s.writes()) > 0 })
	return s
}

func (s *orderService) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

func (s *orderService) start(program, name string, args ...string) {
	cmd := exec.Command(filepath.Join(s.dir, program), args...)
	cmd.Dir, cmd.Env = s.dir, append(os.Environ(), client.ClusterVariable+"="+s.dev.Manifest, client.ProcessVariable+"="+name)
	p, err := spawn.StartLogged(cmd, filepath.Join(s.dir, name+".log"))
	s.must(err)
	s.t.Cleanup(p.Kill)
	s.processes[name] = p
}

func (s *orderService) output(name string) string { return contents(filepath.Join(s.dir, name+".log")) }

func (s *orderService) await(what string, holds func() bool) {
	s.t.Helper()
	harness.Await(s.t, stepWithin, what, func() error {
		if !holds() {
			return errors.New("not yet")
		}
		return nil
	})
}

// coordinator returns the token of global-control, or a zero token.
func (s *orderService) coordinator() client.Token {
	leaders, err := s.dev.Cluster.Nodes[0].Leaders()
	if err != nil {
		return client.Token{}
	}
	t := leaders.ByScope[core.GlobalControl]
	return client.Token{Scope: t.Scope, Fence: t.FenceToken, Process: t.Process}
}

// awaitCoordinator waits until a coordinator that was elected after a fence has made an assignment.
func (s *orderService) awaitCoordinator(after uint64) (t client.Token) {
	s.await("a new coordinator", func() bool {
		t = s.coordinator()
		return t.Fence > after && strings.Contains(s.output(t.Process), fmt.Sprintf("accepted %d workers", t.Fence))
	})
	return t
}

// awaitAssignedWrite waits for a write under a later election of an assignee. Earlier assignments have then had their
// chance to take effect.
func (s *orderService) awaitAssignedWrite() {
	var known uint64
	for _, w := range s.writes() {
		known = max(known, w.fence)
	}
	s.await("a write by a new assignee", func() bool {
		if !slices.ContainsFunc(s.writes(), func(w write) bool { return w.fence > known }) {
			return false // reading the trail costs much more
		}
		writes, trail := s.evidence()
		elections := electionsOf(trail)
		return slices.ContainsFunc(writes, func(w write) bool { return w.fence > known && elections[w.fence].GetCoordinatorFence() != 0 })
	})
}

func (s *orderService) assignToDecoy(t client.Token) error {
	var plan []client.Assignment
	for shard := range orderShards {
		plan = append(plan, client.Assignment{Scope: fmt.Sprintf("shard/orders/%04d", shard), Process: decoy, Member: s.client.MemberID()})
	}
	return s.client.Assign(s.t.Context(), t, plan...)
}

var ledgerLine = regexp.MustCompile(`(?m)^shard/\S+ \d+ "\S+ .*"$`)

func (s *orderService) writes() (all []write) {
	for _, line := range ledgerLine.FindAllString(s.output("ledger"), -1) {
		var w write
		_, err := fmt.Sscanf(line, `%s %d "%s`, &w.scope, &w.fence, &w.process)
		s.must(err)
		all = append(all, w)
	}
	return all
}

// evidence returns the ledger's writes, and a trail that reaches at least to the last of their elections.
func (s *orderService) evidence() (writes []write, trail harness.Trail) {
	writes = s.writes()
	last := slices.MaxFunc(writes, func(a, b write) int { return cmp.Compare(a.fence, b.fence) }).fence
	s.await("the audit trail", func() bool {
		var err error
		trail, err = s.dev.Cluster.Nodes[0].Audit()
		return err == nil && slices.ContainsFunc(trail, func(r *record) bool { return r.FenceToken >= last })
	})
	return writes, trail
}
