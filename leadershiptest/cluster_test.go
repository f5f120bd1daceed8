package leadershiptest_test

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// An Example cannot be given a *testing.T, so the package's example runs here.
func TestTheExample(t *testing.T) { testPartition(t) }

func TestARegistrarThatRestartsWhileCutOffIsReplaced(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		cluster := leadershiptest.Start(t, leadershiptest.Options{})
		first := cluster.Registrar()
		cluster.Cut(first)
		cluster.Restart(first)
		time.Sleep(time.Minute)
		if next := cluster.Registrar(); next == "" || next == first {
			t.Errorf("the registrar is %q after %s was cut off", next, first)
		}
	})
}
