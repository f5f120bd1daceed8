// This test would compute for minutes under the race detector.
//go:build !race

package backup

import (
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

// More scopes are led than the history keeps records: the end of each leader is in the audit trail all the same.
func TestManyLeadersAreRestoredAndJumped(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-large runs it")
	}
	h := backuptest.NewHistory(t, 3)
	for i := range 2 {
		h.Apply(t, &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("further-", i), Weight: 1, TtlNs: 2e9, Stands: []*logpb.Stand{{Selector: &logpb.Selector{}}}}}})
	}
	for n := 0; n <= core.MaxHistory; n += core.MaxScopesPerCmd {
		d := &logpb.DeclareScopes{}
		for i := range core.MaxScopesPerCmd {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("shard/many/", n+i)})
		}
		h.Apply(t, &logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	if _, scopes, vacant := h.Last.Count(); scopes-vacant <= core.MaxHistory {
		t.Fatalf("only %d scopes are led", scopes-vacant)
	}
	jumped, restored, node := backuptest.NewStore("server-a"), backuptest.NewStore("server-b"), backuptest.RaftConfigs(t.TempDir())[:1]
	h.WriteStore(t, jumped)
	path := filepath.Join(t.TempDir(), "registry.backup")
	if err := backUpModel(t.Context(), jumped, path); err != nil {
		t.Fatal(err)
	}
	_, jumpErr := runJump(jumped, true)
	_, restoreErr := restoreInto(t.Context(), restored, backuptest.StoreConfig("b:1"), path, 0)
	if err := errors.Join(jumpErr, restoreErr, Restore(t.Context(), io.Discard, node, "", path, 0)); err != nil {
		t.Fatal(err)
	}
	for _, s := range []*backuptest.Store{jumped, restored} {
		read, err := ReadLog(t.Context(), s)
		if err != nil {
			t.Fatal(err)
		}
		backuptest.MustGoOn(t, h, read.Registry, read.Trails[0])
	}
	if err := readNodes(node, func(read *StoredLog) error { backuptest.MustGoOn(t, h, read.Registry, read.Trails[0]); return nil }); err != nil {
		t.Error(err)
	}
}
