package cluster_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// neverExpires is a lease that outlasts every test, so that only a witness can end a session.
const neverExpires = 30 * time.Minute

const jobGrants = `access: {grants: [{match: "spiffe://cluster-test/member/*", scopes: ["job/*"]}]}` + "\n"

func TestKilledNodesAreReplacedWithoutTheirLease(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: fmt.Sprintf("leaseDuration: %v\nmaxElectionWindow: 1h\n", neverExpires)})
	before, registrar := c.AwaitSettled(20*time.Second), c.AwaitRegistrar(10*time.Second)
	victim := leadsMost(c.Nodes, before)
	if len(before.LedBy(registrar.ID)) > 0 {
		victim = registrar
	}
	victim.Kill()
	harness.Await(t, 5*time.Second, "successors of "+victim.ID, func() error { return succeeded(c.Others(victim), victim.ID, before) })
	awaitEnd(t, c.Others(victim)[0], core.SortedKeys(before.LedBy(victim.ID))[0], core.ReasonExited)
}

func TestASharedWitnessEndsOnlyTheSessionOfTheDeadProcess(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: jobGrants})
	w := startWitness(t, c)
	killed := w.leader("job/killed", neverExpires, nil)
	w.leader("job/paused", neverExpires, nil).Signal(syscall.SIGSTOP) // the same member
	killed.Kill()
	awaitEnd(t, c.Nodes[0], "job/killed", core.ReasonExited)
	if all, err := c.Nodes[0].Leaders(); err != nil || all.ByScope["job/paused"].FenceToken == 0 {
		t.Errorf("the paused process lost its scope: %v", err)
	}

	for key, want := range map[string]int{strings.Repeat("0", 64): http.StatusOK, "short": http.StatusBadRequest} {
		answer, err := c.Nodes[0].Ask(http.MethodPost, "/control/exits", strings.NewReader(`{"key":"`+key+`"}`), http.Header{"Content-Type": {"application/json"}})
		if err != nil || answer.Status != want || want == http.StatusOK && strings.ContainsAny(string(answer.Body), "123456789") {
			t.Errorf("reporting the key %q: %+v, %v; want status %d and no session", key, answer, err, want)
		}
	}

	orphan := w.leader("job/orphan", 2*time.Second, nil)
	w.process.Kill()
	orphan.Kill()
	awaitEnd(t, c.Nodes[0], "job/orphan", core.ReasonExpired)
}

func TestNodesCanIgnoreWitnesses(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Nodes: 1, Settings: jobGrants + "witnessedExits: false\n"})
	startWitness(t, c).leader("job/a", 2*time.Second, nil).Kill()
	awaitEnd(t, c.Nodes[0], "job/a", core.ReasonExpired)
}

// sharedWitness is a running omnirelay witness.
type sharedWitness struct {
	t       *testing.T
	cluster *harness.Cluster
	socket  string
	process *harness.Process
}

func startWitness(t *testing.T, c *harness.Cluster) *sharedWitness {
	t.Helper()
	dir, err := os.MkdirTemp("", "witness") //nolint:usetesting // the path of t.TempDir can be too long for a socket
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	w := &sharedWitness{t: t, cluster: c, socket: filepath.Join(dir, "w.sock")}
	w.process = harness.Start(t, harness.Omnirelay("witness", "--cluster", c.ManifestPath(), "--socket", w.socket))
	harness.Await(t, 10*time.Second, "the witness's socket", func() error { _, err := os.Stat(w.socket); return err })
	return w
}

// leader starts an SDK program and returns once it leads the scope.
func (w *sharedWitness) leader(scope string, ttl time.Duration, attributes *syscall.SysProcAttr) *harness.Process {
	t, c := w.t, w.cluster
	t.Helper()
	text, err := json.Marshal(memberOptions{
		ID: "worker", Cluster: c.Authority.Cluster(), TLS: memberFiles(t, c, "worker"), Scopes: []string{scope}, TTL: ttl, Endpoints: []string{c.Nodes[0].GRPC},
	})
	self, selfErr := os.Executable()
	if err = errors.Join(err, selfErr); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), self)
	cmd.Env, cmd.SysProcAttr = append(os.Environ(), memberEnv+"="+string(text), "OMNIRELAY_WITNESS="+w.socket), attributes
	process := harness.Start(t, cmd)
	harness.Await(t, 20*time.Second, "a leader of "+scope, func() error {
		if all, err := c.Nodes[0].Leaders(); err != nil || all.ByScope[scope].FenceToken == 0 {
			return errors.Join(err, errors.New("it has none"))
		}
		return nil
	})
	return process
}

// awaitEnd waits until the audit trail says that a leadership of the scope expired, and checks the reason.
func awaitEnd(t *testing.T, n *harness.Node, scope, reason string) {
	t.Helper()
	harness.Await(t, 10*time.Second, "the end of a leadership of "+scope, func() error {
		records, err := n.Audit()
		for _, r := range records {
			if r.GetScope() == scope && r.GetKind() == core.EventExpired.String() {
				if r.GetReason() != reason {
					t.Errorf("%s ended for the reason %s, want %s", scope, r.GetReason(), reason)
				}
				return nil
			}
		}
		return errors.Join(err, errors.New("it has not ended"))
	})
}
