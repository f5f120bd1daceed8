package backup

import (
	"testing"
	"time"
)

// leaderd passes --longest-lease as leaseDuration. It must count even though the backup knows only shorter leases.
func TestARestoredStoreWaitsForLeaseDuration(t *testing.T) {
	path, s, c := backedUp(t, newHistory(t, 3), false), newModelStore("server-b"), storeConfig("b:1")
	c.LeaseDuration = 17 * time.Minute
	if _, err := restoreInto(t.Context(), s, c, path, 0); err != nil {
		t.Fatal(err)
	}
	read, err := readLog(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	if wait := read.registry.Wait(); wait != c.LeaseDuration {
		t.Errorf("elections wait for %v, want %v", wait, c.LeaseDuration)
	}
}
