package backup

import (
	"context"
	"io"
	"path/filepath"
	"testing"

	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

// readOnlyStore fails the test for each call that is not a read.
type readOnlyStore struct {
	*backuptest.Store
	t *testing.T
}

func (s readOnlyStore) Do(ctx context.Context, c *corestore.Call) *corestore.Reply {
	if c.Fetch == nil && c.Trail == nil {
		s.t.Errorf("the store got the call %+v", c)
	}
	return s.Store.Do(ctx, c)
}

// The operator needs such a backup to return to the earlier release.
func TestABackupLeavesAnOutdatedRegistryAlone(t *testing.T) {
	h, s := backuptest.NewHistory(t, 3), backuptest.NewStore("server-a")
	h.WriteStore(t, s)
	read, err := ReadLog(t.Context(), readOnlyStore{s, t})
	if err == nil {
		err = write(t.Context(), io.Discard, read, "a store", filepath.Join(t.TempDir(), "registry.backup"))
	}
	if err != nil {
		t.Fatal(err)
	}
	if g := read.Registry; !g.Outdated() || g.RulesVersion() != h.Last.RulesVersion() {
		t.Errorf("the backup is at protocol %d, and the registry at %d", g.RulesVersion(), h.Last.RulesVersion())
	}
}
