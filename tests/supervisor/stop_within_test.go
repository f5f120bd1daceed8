//go:build setup

package supervisor_test

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestStopWithinBoundsAHandover(t *testing.T) {
	f := newField(t, 3)
	// The command ignores SIGTERM. The long TTL keeps a busy machine from ending its lease first.
	first := f.run(settings{flags: []string{"--ttl", "20s", "--stop-within", "123ms"}}, traitDeaf)
	reign := f.ledger.awaitReign(0, patience, actorMain)
	f.run(settings{member: "heir", flags: []string{"--ttl", "20s"}}, traitPolite)
	harness.Await(t, patience, "the handover to be accepted", func() error {
		text, code := harness.Output(t, patience, "omnirelay", "mesh", "leaders", "transfer", "--cluster", f.cluster.ManifestPath(), "--scope", scope, "--to", "heir", "--no-wait")
		if code != 0 {
			return fmt.Errorf("exit code %d: %s", code, text)
		}
		return nil
	})
	if code := first.awaitExit(patience); code != lost || !first.said("did not exit within 123ms; killing it") {
		t.Errorf("exit code %d; want %d, and the command killed after 123ms", code, lost)
	}
	f.ledger.awaitReign(reign.fence, patience, actorMain)
}
