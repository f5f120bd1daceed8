package cluster_test

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/protobuf/encoding/protojson"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const auditMetric = "mesh_leadership_audit_"

// TestTheAuditFileIsRefilled writes more records than the registry keeps, so that only another node's file
// has the first ones. With -short it writes few records, and the node refills the file from its own registry.
func TestTheAuditFileIsRefilled(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Settings: "snapshotEntries: 100\n"})
	first, n := c.Nodes[0], c.Nodes[2]
	path := filepath.Join(n.DataDir, "log", "audit.db")
	declareAndRetire(t, first, []string{"early/scope"})
	n.Kill()
	records := core.MaxHistory + 20_000
	if testing.Short() {
		records = 6000
	}
	var ids []string
	for i := range 256 {
		ids = append(ids, fmt.Sprint("churn/", i))
	}
	for written := 0; written < records; written += 2 * len(ids) {
		declareAndRetire(t, first, ids)
	}
	awaitWhole := func(what string, damaged float64) {
		t.Helper()
		harness.Await(t, 30*time.Second, "a whole trail after "+what, func() error {
			if err := n.Ready(); err != nil {
				return err
			}
			metric := func(name string) float64 { return metricOf(t, n, auditMetric+name) }
			if d, last, first, missing := metric("damage_total"), metric("last_sequence"), metric("first_sequence"), metric("missing_records"); d != damaged ||
				last < float64(records) || first != 1 || missing != 0 {
				return fmt.Errorf("damaged %v times, records %v to %v, %v missing", d, first, last, missing)
			}
			return nil
		})
		answer, err := n.Get("/control/audit?scope=early/scope")
		var page controlpb.ReadAuditResponse
		if err != nil || protojson.Unmarshal(answer.Body, &page) != nil || len(page.Records) < 2 {
			t.Fatalf("after %s, the early scope has the records %v: %v", what, page.Records, err)
		}
	}
	n.Start()
	awaitWhole("a long absence", 0)
	if !testing.Short() { // otherwise the snapshot holds every record, and leaves no gap
		n.AwaitLogged(0, "refilled the audit trail")
	}

	opened, err := os.OpenFile(path, os.O_WRONLY, 0) // stays the damaged file after the node has replaced it
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	zeroPages(t, path)
	backup := harness.Leaderd("backup", "--config", n.Config, filepath.Join(t.TempDir(), "backup"))
	if out, err := backup.CombinedOutput(); err != nil {
		t.Errorf("the backup of the running node failed: %v\n%s", err, out)
	}
	// A commit that was in progress writes one of the first two pages again, and the other zeroed pages may be unused.
	harness.Await(t, 30*time.Second, "the node to notice the damage", func() error {
		if metricOf(t, n, auditMetric+"damage_total") > 0 {
			return nil
		}
		if _, err := opened.WriteAt(make([]byte, 2*4096), 0); err != nil {
			t.Fatal(err)
		}
		declareAndRetire(t, first, ids[:1])
		return fmt.Errorf("%s still counts as whole", path)
	})
	awaitWhole("damage to the open file", 1)
	if _, err := os.Stat(path + ".damaged"); err != nil {
		t.Error(err)
	}

	n.Kill()
	if err := os.Remove(path); err != nil {
		t.Fatal(err)
	}
	n.Start()
	awaitWhole("the loss of the file", 0)
	c.AwaitSettled(20 * time.Second)
	verify := harness.Omnirelay("mesh", "leaders", "audit", "--verify", "--cluster", c.ManifestPath(), "--grpc-url", n.GRPC)
	if out, err := verify.CombinedOutput(); err != nil {
		t.Errorf("audit --verify: %v\n%s", err, out)
	}
}

func declareAndRetire(t *testing.T, n *harness.Node, ids []string) {
	t.Helper()
	var scopes []map[string]string
	for _, id := range ids {
		scopes = append(scopes, map[string]string{"id": id})
	}
	n.MustChange("/control/scopes/declare", map[string]any{"scopes": scopes})
	n.MustChange("/control/scopes/retire", map[string]any{"scopes": ids})
}

// zeroPages zeroes the first two pages of a file, and 64 pages in its middle.
func zeroPages(t *testing.T, path string) {
	t.Helper()
	const page = 4096
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	info, err := file.Stat()
	if err == nil {
		_, err = file.WriteAt(make([]byte, 64*page), info.Size()/2/page*page)
	}
	if err == nil {
		_, err = file.WriteAt(make([]byte, 2*page), 0)
	}
	if err != nil {
		t.Fatal(err)
	}
}
