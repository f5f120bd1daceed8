package cluster_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func TestNodesOutsideTheMeshVersionsAreMadeIneligible(t *testing.T) {
	t.Parallel()
	c := harness.New(t, harness.Options{Gossip: true, GossipSettings: "meshVersion: 2.5.0\nminMeshVersion: 2.0.0\nmaxMeshVersion: 3.0.0\n"})
	registrar := c.AwaitRegistrar(10 * time.Second)
	for i, version := range []string{"1.0.0", "4.0.0"} {
		n := c.Others(registrar)[i]
		text, err := os.ReadFile(n.Config)
		for _, own := range []string{"2.5.0", "2.0.0", "3.0.0"} { // the node accepts its own version
			text = bytes.Replace(text, []byte(own), []byte(version), 1)
		}
		if err = errors.Join(err, os.WriteFile(n.Config, text, 0o600)); err != nil {
			t.Fatal(err)
		}
		n.Kill()
		n.Start()
		harness.Await(t, 20*time.Second, "the exclusion of version "+version, func() error {
			records, err := registrar.Audit()
			for _, r := range records {
				if r.GetKind() == core.EventMemberObserved.String() && r.GetMemberId() == n.ID && r.GetReason() == "unsupported" {
					return nil
				}
			}
			return errors.Join(err, fmt.Errorf("%s is not recorded as unsupported", n.ID))
		})
	}
}
