//go:build setup

package recovery_test

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// auditedNode is a cluster of one node.
type auditedNode struct {
	*testing.T
	cluster *harness.Cluster
}

func newAuditedNode(t *testing.T, settings string) auditedNode {
	return auditedNode{t, harness.New(t, harness.Options{Nodes: 1, Settings: settings})}
}

// mesh runs a command of omnirelay, which must succeed.
func (n auditedNode) mesh(args ...string) string {
	n.Helper()
	out, err := harness.Omnirelay(append([]string{"mesh", "--cluster", n.cluster.ManifestPath()}, args...)...).CombinedOutput()
	if err != nil {
		n.Fatalf("omnirelay mesh %.100s: %v\n%.1000s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// churn makes at least that many audit records.
func (n auditedNode) churn(records int) {
	n.Helper()
	var ids []string
	for i := range core.MaxScopesPerCmd {
		ids = append(ids, fmt.Sprintf("filler/%04d", i))
	}
	for ; records > 0; records -= 2 * len(ids) {
		n.mesh(append([]string{"scopes", "declare"}, ids...)...)
		n.mesh(append([]string{"scopes", "retire"}, ids...)...)
	}
}

// findsQuietScope declares a scope, pushes its record out of the registry's history, and searches for the record.
func (n auditedNode) findsQuietScope() {
	n.Helper()
	n.mesh("scopes", "declare", "pay/run", "--why", "long ago")
	n.churn(core.MaxHistory + 1)
	harness.Await(n, harness.StartWithin, "the record of the quiet scope", func() error {
		if out := n.mesh("leaders", "audit", "--scope", "pay/run"); !strings.Contains(out, "long ago") || strings.Contains(out, "missing") {
			return fmt.Errorf("audit says: %s", out)
		}
		return nil
	})
}

// metric returns the value of a metric of the audit trail.
func (n auditedNode) metric(name string) (value float64) {
	n.Helper()
	answer, err := n.cluster.Nodes[0].Get("/metrics")
	must(n, err)
	found := regexp.MustCompile(`(?m)^mesh_leadership_audit_` + name + ` (\S+)$`).FindSubmatch(answer.Body)
	if found == nil {
		n.Fatalf("no metric %s", name)
	}
	_, err = fmt.Sscan(string(found[1]), &value)
	must(n, err)
	return value
}

func TestAuditIsReadFromDisk(t *testing.T) {
	n := newAuditedNode(t, "")
	n.findsQuietScope()
	if out := n.mesh("leaders", "audit", "--verify", "--scope", "pay/run"); !strings.Contains(out, " records, 1 to ") || !strings.Contains(out, "long ago") {
		t.Error(out)
	}
}

func TestAuditIsTrimmedAndReadInAStore(t *testing.T) {
	const maxBytes = 10 << 20 // about 55,000 records
	const retention = "audit: {maxSize: 10MiB}"
	inRedis := newPlace(t, storeserver.Redis).block()
	n := newAuditedNode(t, retention+"\n"+inRedis+"\n")
	n.churn(40_000)
	n.findsQuietScope()
	harness.Await(t, 30*time.Second, "the trail trimmed", func() error {
		first, last, size := n.metric("first_sequence"), n.metric("last_sequence"), n.metric("size_bytes")
		if first <= 1 || last < 40_000+core.MaxHistory || size > maxBytes || size < maxBytes*0.9 {
			return fmt.Errorf("records %v to %v take %v bytes", first, last, size)
		}
		return nil
	})
	if out := n.mesh("leaders", "audit", "--verify", "--scope", "pay/run"); strings.Contains(out, " records, 1 to ") || !strings.Contains(out, "long ago") {
		t.Error(out)
	}

	// A backup of the trimmed trail is restored with all that it holds.
	node, backup := n.cluster.Nodes[0], filepath.Join(t.TempDir(), "backup")
	leaderd(t, "backup", "--config", node.Config, backup)
	first := uint64(n.metric("first_sequence"))
	node.Kill()
	must(t, os.RemoveAll(node.DataDir))
	node.Config = node.Rewrite(retention, "", inRedis, raftBlock)
	leaderd(t, "restore", "--config", node.Config, backup)
	node.Start()
	n.cluster.AwaitSettled(harness.StartWithin)
	if out := n.mesh("leaders", "audit", "--verify", "--scope", "pay/run"); !strings.Contains(out, "long ago") {
		t.Error(out)
	}
	n.mesh("leaders", "audit", "--after", fmt.Sprint(first-1), "--limit", "1") // fails if the oldest record is gone
}
