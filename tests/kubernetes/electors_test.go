package kubernetes_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// site is a cluster whose electors share one credential, as the replicas of a Deployment do.
type site struct {
	*harness.Cluster
	folder string
}

func newSite(t *testing.T) *site {
	t.Helper()
	s := &site{harness.New(t, harness.Options{Settings: "limits: {sessionsPerMember: 64}\naccess:\n  grants:\n    - {match: \"spiffe://cluster-test/member/apps\", scopes: [lease/apps/*]}\n"}), t.TempDir()}
	must(t, os.WriteFile(s.file("ca"), s.Authority.CertPEM(), 0o600))
	for name, issue := range map[string]func() (transport.Pair, error){
		"apps": func() (transport.Pair, error) { return s.Authority.IssueMember("apps") },
		"read": func() (transport.Pair, error) { return s.Authority.IssueClient(transport.RoleRead) },
	} {
		pair, err := issue()
		must(t, err)
		must(t, pair.Save(s.file(name), s.file(name+"-key")))
	}
	return s
}

func (c *site) file(name string) string { return filepath.Join(c.folder, name+".pem") }

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// elector is a process that stands for a Lease.
type elector struct {
	*harness.Process
	name  string
	leads chan uint64 // its fence
	stops chan time.Time
}

// stand starts electors that differ from s only in their names.
func (c *site) stand(t *testing.T, s settings, n int) (all []*elector) {
	t.Helper()
	s.CA, s.Cert, s.Key = c.file("ca"), c.file("apps"), c.file("apps-key")
	for _, node := range c.Nodes {
		s.Nodes = append(s.Nodes, node.HTTP)
	}
	self, err := os.Executable()
	must(t, err)
	for i := range n {
		s.Identity = fmt.Sprintf("%s-%d", s.Lease, i)
		text, err := json.Marshal(s)
		must(t, err)
		cmd := exec.Command(self)
		cmd.Env = append(os.Environ(), electorEnv+"="+string(text))
		said, tells, err := os.Pipe()
		must(t, err)
		cmd.Stdout, cmd.Stderr = tells, os.Stderr
		e := &elector{name: s.Identity, leads: make(chan uint64, 1), stops: make(chan time.Time, 1), Process: harness.Start(t, cmd)}
		tells.Close()
		go e.listen(said)
		all = append(all, e)
	}
	return all
}

// listen ends with the process.
func (e *elector) listen(said *os.File) {
	defer said.Close()
	for lines := bufio.NewScanner(said); lines.Scan(); {
		if text, leads := strings.CutPrefix(lines.Text(), "leads "); leads {
			fence, _ := strconv.ParseUint(text, 10, 64) // 0 fails the test
			e.leads <- fence
		} else {
			e.stops <- time.Now()
		}
	}
}

// next waits until one of them leads.
func next(t *testing.T, within time.Duration, all []*elector) (leader *elector, fence uint64, others []*elector) {
	t.Helper()
	harness.Await(t, within, "somebody leads", func() error {
		for i, e := range all {
			select {
			case fence = <-e.leads:
				leader, others = e, append(append(others, all[:i]...), all[i+1:]...)
				return nil
			default:
			}
		}
		return fmt.Errorf("none of %d does", len(all))
	})
	if fence == 0 {
		t.Errorf("%s was told no fence", leader.name)
	}
	return leader, fence, others
}

func TestElectorsOfKubernetes(t *testing.T) {
	c := newSite(t)
	t.Run("while all nodes live", func(t *testing.T) {
		for name, s := range map[string]settings{"client-go": defaults, "client-go of 2 s": quick, "controller-runtime": quick} {
			s.Lease, s.Manager = strings.NewReplacer(" ", "-").Replace(name), name == "controller-runtime"
			t.Run(name+" takes over from the dead", func(t *testing.T) {
				t.Parallel()
				c.takeOver(t, s)
			})
		}
		t.Run("a paused leader comes back", func(t *testing.T) { t.Parallel(); c.pause(t) })
		t.Run("a leader is cut off", func(t *testing.T) { t.Parallel(); c.cut(t) })
		t.Run("a leader releases", func(t *testing.T) { t.Parallel(); c.release(t) })
	})
	t.Run("kubectl tells who leads", c.kubectl)
	t.Run("a node dies", c.nodeDies)
}

// failover is the longest time that client-go needs to replace a leader, and two seconds more. A candidate reads every
// 1 to 2.2 retry periods. It needs one read to see the last renewal, and another after it has waited for a whole lease.
func (s *settings) failover() time.Duration { return s.Lasts + 2*s.Every*22/10 + 2*time.Second }

func (c *site) takeOver(t *testing.T, s settings) {
	began := time.Now()
	leader, before, others := next(t, 15*time.Second, c.stand(t, s, 3))
	leader.Kill()
	killed := time.Now()
	_, after, _ := next(t, s.failover(), others)
	took := time.Since(killed)
	t.Logf("a lease of %v: the next leads after %v", s.Lasts, took.Round(10*time.Millisecond))
	if lasted := time.Since(began); lasted < s.Lasts { // how long before the kill it renewed is up to the machine
		t.Errorf("the next leads %v after the first was started, whose lease had to last %v", lasted, s.Lasts)
	}
	if after <= before {
		t.Errorf("fence %d follows %d", after, before)
	}
}

// Whoever wakes after its lease believes for a while that it leads, and then releases what is no longer its
// own. Its fence is lower, and the next leader goes on.
func (c *site) pause(t *testing.T) {
	s := quick
	s.Lease = "pause"
	paused, before, others := next(t, 15*time.Second, c.stand(t, s, 2))
	paused.Signal(syscall.SIGSTOP)
	leader, after, _ := next(t, s.failover(), others)
	paused.Signal(syscall.SIGCONT)
	woken := time.Now()
	if _, err := paused.AwaitExit(15 * time.Second); err != nil {
		t.Fatal(err)
	}
	t.Logf("the leader that was paused believes for another %v", (<-paused.stops).Sub(woken).Round(10*time.Millisecond))
	if after <= before {
		t.Errorf("fence %d follows %d", after, before)
	}
	c.still(t, s.Lease, after)
	select {
	case <-leader.stops:
		t.Errorf("%s stopped when %s released", leader.name, paused.name)
	default:
	}
}

// With the settings that docs/build/kubernetes.md advises, a leader that is cut off stops before the next begins.
func (c *site) cut(t *testing.T) {
	s := settings{Lease: "cut", Lasts: 15 * time.Second, Renews: 6 * time.Second, Every: time.Second}
	leader, before, others := next(t, 15*time.Second, c.stand(t, s, 2))
	leader.Signal(syscall.SIGUSR1)
	if _, after, _ := next(t, s.failover(), others); after <= before || len(leader.stops) == 0 {
		t.Errorf("fence %d follows %d; the former leader has stopped: %t", after, before, len(leader.stops) > 0)
	}
}

// What docs/build/kubernetes.md begins with works as it is printed, but for the port.
func TestThePageWorksWhenPasted(t *testing.T) {
	home := t.TempDir()
	dev := harness.StartDevOf(t, home)
	printed := func(language string) string {
		return strings.ReplaceAll(harness.Printed(t, "../../docs/build/kubernetes.md", language), "https://127.0.0.1:7411", dev.Cluster.Nodes[0].URL)
	}
	harness.StartOfUser(t, home, "sh", "-c", `cd clone && exec "$0"`, harness.Compile(t, printed("go"))).Awaits("leads under fence")
	harness.StartOfUser(t, home, "sh", "-c", "cd clone && "+printed("sh")).Awaits("first", "elector-")
}

// The page must pin the client-go release that these tests use. A later one may need a newer Go.
func TestThePagePinsClientGo(t *testing.T) {
	version, err := exec.Command("go", "list", "-m", "-f", "{{.Version}}", "k8s.io/client-go").Output()
	must(t, err)
	page, err := os.ReadFile("../../docs/build/kubernetes.md")
	must(t, err)
	if want := "go get k8s.io/client-go@" + strings.TrimSpace(string(version)) + " "; !strings.Contains(string(page), want) {
		t.Errorf("docs/build/kubernetes.md does not say %q", want)
	}
}

func (c *site) release(t *testing.T) {
	s := defaults
	s.Lease = "release"
	leader, _, others := next(t, 15*time.Second, c.stand(t, s, 3))
	leader.Signal(syscall.SIGTERM)
	told := time.Now()
	next(t, 8*time.Second, others)
	t.Logf("the next leads %v after the leader was told to stop", time.Since(told).Round(10*time.Millisecond))
}

// still expects that a Lease is held under this fence.
func (c *site) still(t *testing.T, lease string, fence uint64) {
	t.Helper()
	harness.Await(t, 5*time.Second, "a node tells who leads", func() error {
		for _, n := range c.Nodes {
			if now, err := n.Leaders(); err == nil {
				if have := now.ByScope["lease/apps/"+lease].FenceToken; have < fence {
					return fmt.Errorf("%s tells of fence %d for %s, want %d", n.ID, have, lease, fence) // it may lag
				} else if have > fence {
					t.Errorf("%s is held under fence %d, want %d", lease, have, fence)
				}
				return nil
			}
		}
		return fmt.Errorf("none answers")
	})
}

func (c *site) kubectl(t *testing.T) {
	s := defaults
	s.Lease = "shown"
	leader, fence, _ := next(t, 15*time.Second, c.stand(t, s, 1))
	harness.Await(t, 5*time.Second, "the node that is asked knowing of it", func() error {
		now, err := c.Nodes[1].Leaders()
		if have := now.ByScope["lease/apps/"+s.Lease].FenceToken; err == nil && have < fence {
			err = fmt.Errorf("it tells of fence %d, want %d", have, fence)
		}
		return err
	})
	kubectl := func(args ...string) string {
		t.Helper()
		cmd := exec.Command("kubectl", append([]string{"--server", c.Nodes[1].URL, "--certificate-authority", c.file("ca"),
			"--client-certificate", c.file("read"), "--client-key", c.file("read-key"), "--cache-dir", c.folder}, args...)...)
		cmd.Env = append(os.Environ(), "KUBECONFIG=/dev/null")
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("kubectl %v: %v (ci/setup installs it)\n%s", args, err, out)
		}
		return string(out)
	}
	list := kubectl("get", "leases", "-A")
	t.Logf("\n%s", list)
	row := ""
	for line := range strings.Lines(list) {
		if strings.Contains(line, " shown ") {
			row = strings.Join(strings.Fields(line)[:4], " ")
		}
	}
	if want := fmt.Sprintf("%s shown %s %d", namespace, leader.name, fence); row != want {
		t.Errorf("the row is %q, want %q", row, want)
	}
	if got := kubectl("get", "lease", "shown", "-n", namespace, "-o", "jsonpath={.spec.holderIdentity}"); got != leader.name {
		t.Errorf("held by %q, want %q", got, leader.name)
	}
	if text := kubectl("describe", "lease", "shown", "-n", namespace); !strings.Contains(text, leader.name) {
		t.Errorf("described as:\n%s", text)
	}
}

// The leader speaks to the first node. When that dies, it goes on by another, and so does the Lease.
func (c *site) nodeDies(t *testing.T) {
	s := settings{Lease: "node", Lasts: 6 * time.Second, Renews: 4 * time.Second, Every: time.Second}
	leader, fence, others := next(t, 15*time.Second, c.stand(t, s, 2))
	c.Nodes[0].Kill()
	killed := time.Now()
	for deadline := time.After(s.Lasts + 3*time.Second); ; {
		select {
		case <-leader.stops:
			t.Fatalf("%s stopped %v after the node died", leader.name, time.Since(killed))
		case other := <-others[0].leads:
			t.Fatalf("%s leads under fence %d", others[0].name, other)
		case <-deadline:
			c.still(t, s.Lease, fence)
			return
		}
	}
}
