//go:build setup

package observability_test

import (
	"errors"
	"net"
	"os/exec"
	"regexp"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func awaitMatch(t *testing.T, pattern string, read func() string) {
	t.Helper()
	want := regexp.MustCompile(pattern)
	harness.Await(t, 10*time.Second, pattern, func() error {
		if text := read(); !want.MatchString(text) {
			return errors.New(text)
		}
		return nil
	})
}

// With an external store and without gossip, a node knows of the others only through their sessions.
func TestOneNodeKnowsTheHealthOfAll(t *testing.T) {
	c := harness.New(t, harness.Options{Store: string(storeserver.Redis)})
	ownVerdict := func() string {
		answer, err := c.Nodes[0].Get("/verdict.json")
		if err != nil {
			return err.Error()
		}
		return string(answer.Body)
	}
	awaitMatch(t, `"cluster":"cluster-test".*"state":"healthy","nodes".*"up".*"up".*"notes":\[\]`, ownVerdict)
	c.Nodes[2].Kill()
	awaitMatch(t, `"state":"degraded".*"troubles":\[\{"what":"node-3 `, ownVerdict)

	host, port, err := net.SplitHostPort(c.Store.Address())
	must(t, err)
	must(t, exec.Command("redis-cli", "-h", host, "-p", port, "CONFIG", "SET", "maxmemory", "1").Run())
	awaitMatch(t, `"troubles":\[\{"what":"node-1 and node-2 cannot use redis: the store does not accept writes: [^"]*memory`, func() string {
		out, _ := harness.Output(t, 10*time.Second, "omnirelay", "status", "-o", "json", "--cluster", c.ManifestPath())
		return out
	})
}
