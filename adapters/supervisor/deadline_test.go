//go:build setup && !race

package supervisor

import (
	"testing"
	"time"
)

// These deadlines hold on a busy machine only with the right to raise a priority. They do not hold
// under the race detector: the kernel frees a helper's memory before it kills the helper's children,
// and the detector's shadow memory makes that about ten times slower.

// margin is the least that mesh run leaves for the killing.
const margin = 100 * time.Millisecond

// TestAnExtensionCounts, and one that comes from a reader that is stopped does not.
func TestAnExtensionCounts(t *testing.T) {
	t.Parallel()
	first := in(4 * time.Second)
	k, path := begun(t, Auto, first)
	second := in(5 * time.Second)
	k.send(order{Schedule: second})
	<-k.dead
	if last := lastEffect(t, path); last < first.KillAt || last > second.KillAt+int64(margin) {
		t.Errorf("the last effect came %v after the first deadline and %v after the second", time.Duration(last-first.KillAt), time.Duration(last-second.KillAt))
	}
}
