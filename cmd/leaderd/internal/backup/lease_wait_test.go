package backup

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

// leaderd passes --longest-lease as leaseDuration. It must count even though the backup knows only shorter leases.
func TestARestoredStoreWaitsForLeaseDuration(t *testing.T) {
	path, s, c := backedUp(t, backuptest.NewHistory(t, 3), false), backuptest.NewStore("server-b"), backuptest.StoreConfig("b:1")
	c.LeaseDuration = 17 * time.Minute
	if _, err := restoreInto(t.Context(), s, c, path, 0); err != nil {
		t.Fatal(err)
	}
	read, err := ReadLog(t.Context(), s)
	if err != nil {
		t.Fatal(err)
	}
	if wait := read.Registry.Wait(); wait != c.LeaseDuration {
		t.Errorf("elections wait for %v, want %v", wait, c.LeaseDuration)
	}
}
