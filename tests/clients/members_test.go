//go:build setup

package clients_test

import (
	"fmt"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const ttl = "2" // seconds

// checkExclusive fails if a worker acted after a later leadership had begun.
func checkExclusive(t *testing.T, workers ...*worker) {
	t.Helper()
	var begins []step
	for _, w := range workers {
		begins = append(begins, w.steps("begin")...)
	}
	for _, w := range workers {
		for _, act := range w.steps("act") {
			for _, later := range begins {
				if later.fence > act.fence && later.at <= act.at {
					t.Fatalf("%s acted under fencing token %d, %v after %d had begun", w.id, act.fence, time.Duration(act.at-later.at), later.fence)
				}
			}
		}
	}
}

// awaitBody waits until a node's answer to a GET contains a text.
func awaitBody(t *testing.T, n *harness.Node, path, text string) {
	t.Helper()
	harness.Await(t, within, text+" in "+path, func() error {
		answer, err := n.Get(path)
		if err == nil && !strings.Contains(string(answer.Body), text) {
			err = fmt.Errorf("the answer is %s", answer.Body)
		}
		return err
	})
}

func TestRunLeadsAloneThroughFaults(t *testing.T) {
	t.Parallel()
	inEachLanguage(t, func(t *testing.T, language string) {
		const scope = "billing"
		c := harness.New(t, harness.Options{Settings: grants})
		a := startWorker(t, c, language, "a", "run", scope, ttl)
		fence := a.awaitStep("act", 1)
		b := startWorker(t, c, language, "b", "run", scope, ttl)

		t.Log("handover")
		harness.Await(t, within, "a transfer to b", func() error {
			answer, err := c.Nodes[0].Change("/control/transfer", map[string]any{"scope": scope, "toMember": "b"})
			if err == nil && b.latest("act") <= fence {
				err = fmt.Errorf("b does not lead; the answer is %s", answer.Body)
			}
			return err
		})
		fence = b.latest("act")

		t.Log("pause")
		b.Signal(syscall.SIGSTOP)
		fence = a.awaitStep("act", fence+1)
		b.Signal(syscall.SIGCONT)
		b.awaitStep("end", b.latest("begin"))

		t.Log("partition")
		a.cut(true)
		fence = b.awaitStep("act", fence+1)
		a.awaitStep("end", a.latest("begin"))
		a.cut(false)

		t.Log("the leader and the registrar are killed")
		registrar := c.AwaitRegistrar(within)
		registrar.Kill()
		b.Kill()
		a.awaitStep("act", fence+1)

		a.Signal(syscall.SIGTERM)
		a.awaitExit(0)
		checkExclusive(t, a, b)
	})
}

func TestOnceRunsToSuccessOnce(t *testing.T) {
	t.Parallel()
	inEachLanguage(t, func(t *testing.T, language string) {
		const scope = "backup"
		c := harness.New(t, harness.Options{Nodes: 1, Settings: grants})
		node := c.Nodes[0]
		start := func(id string) *worker { return startWorker(t, c, language, id, "once", scope, ttl) }

		killed := start("killed")
		fence := killed.awaitStep("begin", 1)
		failing := start("failing")
		killed.Kill()
		fence = failing.awaitStep("begin", fence+1)
		failing.tell("fail")
		failing.awaitText("told to fail")
		failing.awaitExit(1)
		awaitBody(t, node, "/control/jobs", `"result":"failed"`)
		awaitBody(t, node, "/control/jobs", "Error: told to fail  €€€")

		// This worker's session expires during its run. It reports the success from a new session.
		slow := start("slow")
		slow.awaitStep("begin", fence+1)
		slow.cut(true)
		awaitBody(t, node, "/control/jobs", `"result":"interrupted"`)
		slow.cut(false)
		slow.tell("succeed")
		slow.awaitText("ran with result 42")
		slow.awaitExit(0)

		// A completed key does not wait for the run of another key.
		other := startWorker(t, c, language, "other", "once", scope, "60", "another key")
		other.awaitStep("begin", 1)
		late := start("late")
		late.awaitText("skipped")
		late.awaitExit(0)
		awaitBody(t, node, "/control/jobs", `"result":"running"`)

		// A waiter that cannot be elected leaves when its key succeeds.
		_, err := node.Change("/control/members/cordoned/cordon", map[string]any{})
		must(t, err)
		cordoned := startWorker(t, c, language, "cordoned", "once", scope, ttl, "another key")
		awaitBody(t, node, "/control/sessions?memberId=cordoned", scope)
		other.tell("succeed")
		cordoned.awaitText("skipped")
		cordoned.awaitExit(0)

		periodic := startWorker(t, c, language, "periodic", "once-per", "report", "60")
		periodic.tell("succeed")
		periodic.awaitText("ran with result 42")
		periodic.awaitExit(0)
		awaitBody(t, node, "/control/jobs?scope=report", `"completedKeys":["`+client.PeriodKey(time.Now(), 1e9*time.Second)+`"]`)
		awaitBody(t, node, "/control/scopes?scope=report", `"idle":true`)

		refused := startWorker(t, c, language, "refused", "run", "not a scope", ttl)
		refused.awaitText("invalid")
		refused.awaitExit(1)
	})
}
