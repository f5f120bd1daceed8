package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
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

// A reload applies to a member whose stream is already open. The member loses the scope that is no longer granted, and
// can lead one that is newly granted.
func TestAReloadEndsWhatIsNoLongerGranted(t *testing.T) {
	t.Parallel()
	const settings = "access:\n  grants:\n    - {match: \"spiffe://cluster-test/member/app\", scopes: [kept, removed]}\n"
	c := harness.New(t, harness.Options{Nodes: 1, Settings: settings})
	n := c.Nodes[0]
	member, err := client.New(client.Options{MemberID: "app", TLS: memberFiles(t, c, "app"), Endpoints: []string{n.GRPC}, TTL: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = member.Close() })
	run := func(scope string) <-chan error {
		ended := make(chan error, 1)
		go func() {
			ended <- member.Run(t.Context(), []client.Scope{{ID: scope}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		}()
		return ended
	}
	awaitLed := func(want map[string]bool) {
		t.Helper()
		harness.Await(t, 30*time.Second, fmt.Sprint("leadership of ", want), func() error {
			now, err := n.Leaders()
			for scope, led := range want {
				if _, is := now.LedBy("app")[scope]; err == nil && is != led {
					err = fmt.Errorf("app leads %s: %t", scope, is)
				}
			}
			return err
		})
	}
	kept, removed := run("kept"), run("removed")
	awaitLed(map[string]bool{"kept": true, "removed": true})

	if err := os.Rename(n.Rewrite("kept, removed", "kept, added"), n.Config); err != nil {
		t.Fatal(err)
	}
	n.Signal(syscall.SIGHUP)
	harness.Await(t, 30*time.Second, "the end of the Run that lost its grant", func() error {
		if len(removed) == 0 {
			return errors.New("it still runs")
		}
		return nil
	})
	if err := <-removed; err == nil || !strings.Contains(err.Error(), "no grant") {
		t.Errorf("Run ended with %v", err)
	}
	run("added")
	awaitLed(map[string]bool{"kept": true, "removed": false, "added": true})
	if len(kept) > 0 {
		t.Errorf("the Run that kept its grant ended with %v", <-kept)
	}
}
