package backup

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/testkit/backuptest"
)

func TestEveryNodeGetsTheSameEmptyRegistry(t *testing.T) {
	nodes, hashes := backuptest.RaftConfigs(t.TempDir()), map[[32]byte]bool{}
	for i, c := range nodes {
		if err := RestoreEmpty(t.Context(), io.Discard, nodes[i:i+1], 0); err != nil {
			t.Fatal(err)
		}
		g, _, err := readDirectory(c)
		if err != nil {
			t.Fatal(err)
		}
		if hashes[g.Hash()] = true; g.ClusterID() != c.ClusterID || g.Version() != registry.ProtocolVersion || len(g.Voters()) != len(nodes) {
			t.Errorf("%s has the cluster %q, the protocol %d and the voters %v", c.NodeID, g.ClusterID(), g.Version(), g.Voters())
		}
	}
	if len(hashes) != 1 {
		t.Errorf("the nodes have %d different registries", len(hashes))
	}
	if err := RestoreEmpty(t.Context(), io.Discard, nodes, 0); err == nil || !strings.Contains(err.Error(), "already holds a log") {
		t.Errorf("over a registry, RestoreEmpty returns %v", err)
	}
}

func TestAnEmptyStartDoesNotOverwriteAnEarlierBackup(t *testing.T) {
	earlier, own := backedUp(t, backuptest.NewHistory(t, 3), false), filepath.Join(t.TempDir(), "own.backup")
	nodes := backuptest.RaftConfigs(t.TempDir())
	if err := RestoreEmpty(t.Context(), io.Discard, nodes, 0); err != nil {
		t.Fatal(err)
	}
	err := readRegistry(t.Context(), nodes, func(log *StoredLog) error {
		log.Registry.Relocate(registry.Relocation{JumpTo: log.JumpsTo}) // as the first registrar does
		log.JumpsTo = 0
		if err := write(t.Context(), io.Discard, log, "the nodes", earlier); err == nil || !strings.Contains(err.Error(), "an earlier cluster") {
			t.Errorf("over the earlier backup, write returns %v", err)
		}
		if err := write(t.Context(), io.Discard, log, "the nodes", own); err != nil {
			return err
		}
		return write(t.Context(), io.Discard, log, "the nodes", own)
	})
	if err != nil {
		t.Error(err)
	}
}
