package cluster_test

import (
	"errors"
	"net/http"
	"os"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/tests/cluster/harness"
)

// SIGHUP has a node read its settings again, and never ends it: not by mistakes in them either.
// Its log names what is in force, and what takes a restart.
func TestSettingsAreReadAgain(t *testing.T) {
	t.Parallel()
	n := harness.New(t, harness.Options{Nodes: 1, Settings: "log: {level: warn}\nlimits: {requestsPerSecond: 200, burst: 400}\nweight: 1\n"}).Nodes[0]
	for _, step := range []struct {
		rewrite []string
		says    string
	}{
		{[]string{"level: warn", "level: loud", "burst: 400", "burst: 1"}, `"node":"node-1","error":"`},
		{[]string{"level: loud", "level: info", "weight: 1", "weight: 2"},
			`"inForce":["mesh.leadership.limits.burst","mesh.leadership.log.level"],"takeARestart":["mesh.leadership.weight"]`},
		{[]string{"requestsPerSecond: 200", "requestsPerSecond: 1"},
			`"inForce":["mesh.leadership.limits.requestsPerSecond"],"takeARestart":["mesh.leadership.weight"]`},
	} {
		if a, err := n.Get("/control/leaders"); err != nil || a.Status != http.StatusOK {
			t.Fatalf("before %s: %+v, %v", step.says, a, err)
		}
		if err := os.Rename(n.Rewrite(step.rewrite...), n.Config); err != nil {
			t.Fatal(err)
		}
		size := n.LogSize()
		n.Signal(syscall.SIGHUP)
		harness.Await(t, 10*time.Second, step.says, func() error {
			if !n.LoggedSince(size, step.says) {
				return errors.New("the log does not say so")
			}
			return nil
		})
	}
	harness.Await(t, 5*time.Second, "more than one request a second refused", func() error {
		if a, err := n.Get("/control/leaders"); err != nil || a.Status != http.StatusTooManyRequests {
			return errors.New("it was answered")
		}
		return nil
	})
	n.Terminate()
	if code := n.AwaitExit(15 * time.Second); code != 0 {
		t.Errorf("it ended with %d", code)
	}
}
