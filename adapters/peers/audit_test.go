package peers

import (
	"errors"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestFetchAudit(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := inMemory(t)
		a := authority(t, testCluster)
		server := w.openNode(a, "server")
		client := w.openNode(a, "client", server)
		nodes := client.peers.Nodes()
		if len(nodes) != 1 || nodes[0].Name != "server" {
			t.Fatalf("the other nodes are %v", nodes)
		}
		fetch := func(before uint64) ([]*core.Record, error) {
			return client.peers.FetchAudit(t.Context(), nodes[0], before)
		}
		if records, err := fetch(7); len(records) != 0 || err != nil {
			t.Errorf("a node without a trail returned %v, %v", records, err)
		}
		server.peers.ServeAudit(func(before uint64) ([]*core.Record, error) {
			switch before {
			case 1:
				return nil, errors.New("unreadable")
			case 2:
				return make([]*core.Record, maxAuditRecords+1), nil
			case 3:
				return []*core.Record{{Why: strings.Repeat("x", maxAuditBytes)}}, nil
			}
			return []*core.Record{{Seq: before - 2}, {Seq: before - 1, Scope: "job"}}, nil
		})
		if records, err := fetch(7); err != nil || len(records) != 2 || records[0].Seq != 5 || records[1].Scope != "job" {
			t.Errorf("got %v, %v", records, err)
		}
		for before, want := range map[uint64]string{1: "unreadable", 2: "the limit is", 3: "exceeded"} {
			if _, err := fetch(before); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("request %d: got %v, want %q", before, err, want)
			}
		}
		server.peers.SetNodes(nil, []core.NodeID{client.id})
		if records, err := fetch(7); len(records) != 0 || err == nil {
			t.Errorf("a removed node got %v, %v", records, err)
		}
	})
}
