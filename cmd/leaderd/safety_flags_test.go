package main

import (
	"archive/tar"
	"compress/gzip"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/raftlog"
)

// These tests check that the flags and settings of the recovery commands reach every node's data directory.

// stoppedNodes is a directory with the configurations and data directories of three nodes.
type stoppedNodes struct {
	t   *testing.T
	dir string
}

var stoppedNodeIDs = []string{"node-1", "node-2", "node-3"}

const configuredLease = 3 * time.Minute

func newStoppedNodes(t *testing.T) stoppedNodes {
	n := stoppedNodes{t, t.TempDir()}
	for i, id := range stoppedNodeIDs {
		n.must(os.WriteFile(n.config(id), fmt.Appendf(nil, `mesh:
  leadership:
    clusterId: compat
    nodeId: %s
    dataDir: %[1]s
    leaseDuration: %v
    maxElectionWindow: 1h
    listeners: {http: "127.0.0.1:7411", grpc: "127.0.0.1:7412", peer: "127.0.0.1:742%d"}
    tls: {cert: node.pem, key: node-key.pem, ca: ca.pem}
    peers: [{id: node-1, address: "127.0.0.1:7421"}, {id: node-2, address: "127.0.0.1:7422"}, {id: node-3, address: "127.0.0.1:7423"}]
`, id, configuredLease, i+1), 0o600))
	}
	return n
}

func (n stoppedNodes) must(err error) {
	n.t.Helper()
	if err != nil {
		n.t.Fatal(err)
	}
}

func (n stoppedNodes) config(id string) string { return filepath.Join(n.dir, id+".yaml") }

// run runs leaderd with the configurations of the given nodes.
func (n stoppedNodes) run(ids []string, args ...string) error {
	for _, id := range ids {
		args = append(slices.Clip(args), "--config", n.config(id))
	}
	cmd := newCommand()
	cmd.SetArgs(args)
	cmd.SetIn(strings.NewReader(""))
	cmd.SetOut(io.Discard)
	return cmd.ExecuteContext(n.t.Context())
}

// unpackOldLogs gives the nodes the logs that release 0.1 wrote.
func (n stoppedNodes) unpackOldLogs() {
	packed, err := os.Open("../../tests/compat/testdata/fixtures/0.1.tar.gz")
	n.must(err)
	defer packed.Close()
	unzipped, err := gzip.NewReader(packed)
	n.must(err)
	for files, left := tar.NewReader(unzipped), len(stoppedNodeIDs); left > 0; {
		header, err := files.Next()
		n.must(err)
		if id, isLog := strings.CutSuffix(header.Name, "/raft.db"); isLog {
			data, err := io.ReadAll(files)
			n.must(errors.Join(err, os.Mkdir(filepath.Join(n.dir, id), 0o700), os.WriteFile(filepath.Join(n.dir, id, "raft.db"), data, 0o600)))
			left--
		}
	}
}

// checkJump checks the jump that each node will make when it starts.
func (n stoppedNodes) checkJump(above uint64, wait time.Duration) {
	n.t.Helper()
	for _, id := range stoppedNodeIDs {
		asked, err := raftlog.AskedJump(filepath.Join(n.dir, id))
		n.must(err)
		if j := asked.GetJumpFence(); j.GetTo() <= above || j.GetAbove() < above || time.Duration(j.GetLongestTtlNs()) != wait {
			n.t.Errorf("%s will jump with %v; want tokens above %d and a wait of %v", id, j, above, wait)
		}
	}
}

func TestLongestLeaseAndAboveReachEveryNode(t *testing.T) {
	source := newStoppedNodes(t)
	source.unpackOldLogs()
	backup := filepath.Join(source.dir, "registry.backup")
	source.must(source.run(stoppedNodeIDs, "import"))
	source.must(source.run(stoppedNodeIDs, "backup", backup))

	for command, run := range map[string]func(n stoppedNodes, flags []string){
		"fence jump": func(n stoppedNodes, flags []string) {
			for _, id := range stoppedNodeIDs {
				n.must(n.run([]string{id}, append([]string{"fence", "jump", "--yes"}, flags...)...))
			}
		},
		"restore": func(n stoppedNodes, flags []string) {
			n.must(n.run(stoppedNodeIDs, append([]string{"restore", backup}, flags...)...))
		},
		"import": func(n stoppedNodes, flags []string) {
			n.unpackOldLogs()
			n.must(n.run(stoppedNodeIDs, append([]string{"import"}, flags...)...))
		},
	} {
		const above uint64 = 1 << 52 // ahead of the clock that a jump follows without the flag
		// --longest-lease can lengthen the wait for leaseDuration, but never shorten it.
		for _, longest := range []time.Duration{time.Second, 17 * time.Minute} {
			t.Run(fmt.Sprint(command, " ", longest), func(t *testing.T) {
				n := newStoppedNodes(t)
				run(n, []string{"--above", fmt.Sprint(above), "--longest-lease", longest.String()})
				n.checkJump(above, max(longest, configuredLease))
			})
		}
	}
}

func TestAJumpNeedsYes(t *testing.T) {
	n := newStoppedNodes(t)
	if err := n.run(stoppedNodeIDs[:1], "fence", "jump"); err == nil || !strings.Contains(err.Error(), "add --yes") {
		t.Errorf("got %v, want a request to confirm", err)
	}
	if asked, err := raftlog.AskedJump(filepath.Join(n.dir, "node-1")); asked != nil || err != nil {
		t.Errorf("the data directory asks for the jump %v: %v", asked, err)
	}
}

func TestClusterIDAndNodeIDGuardTheDataDirectory(t *testing.T) {
	n := newStoppedNodes(t)
	n.unpackOldLogs()
	n.must(n.run(stoppedNodeIDs, "import"))
	for _, c := range []struct{ variable, value, want string }{
		{"MESH_LEADERSHIP__CLUSTERID", "other", `belongs to cluster "compat"`},
		{"MESH_LEADERSHIP__DATADIR", filepath.Join(n.dir, "node-2"), "belongs to node"},
	} {
		t.Run(c.variable, func(t *testing.T) {
			t.Setenv(c.variable, c.value)
			if err := n.run(stoppedNodeIDs[:1], "fence", "jump", "--yes"); err == nil || !strings.Contains(err.Error(), c.want) {
				t.Errorf("got %v, want an error with %q", err, c.want)
			}
		})
	}
}
