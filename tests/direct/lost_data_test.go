package direct_test

import (
	"context"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
)

func TestDirectModeReportsDamageAndRepairsNothing(t *testing.T) {
	const first = "e/00000000/0000000000000001"
	for name, value := range map[string]func([]byte) []byte{
		"deleted": nil,
		"changed": func(v []byte) []byte { return append(slices.Clone(v[:len(v)-1]), v[len(v)-1]^1) },
	} {
		withDatabase(t, func(d *database) {
			leader, _ := d.campaign()
			d.awaitLead(leader)
			page, err := direct.Start(d.Context(), direct.Options{
				Store: "memory", Health: &health.Watch{},
				Member: client.Options{Clock: virtualClock{}, Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness},
				Open: func(ctx context.Context, _ *slog.Logger) (*stores.Log, error) {
					return stores.Open(ctx, &connection{database: d}, store.DirectCluster)
				},
			})
			if err != nil {
				d.Fatal(err)
			}
			defer page.Client.Close()
			if <-time.After(time.Minute); finds(d.T, page.Client, health.StoreDamaged) {
				d.Fatal("an intact store is reported as damaged")
			}
			d.locked(func() {
				change := &store.Change{Server: d.cells.Identity, Drop: [][2]string{{first, first + "!"}}}
				if sight, _ := d.cells.Look(store.Range{From: first, To: "e0", Most: 1}); value != nil {
					change.Drop, change.Write = nil, []store.Cell{{Name: first, Value: value(sight.Cells[0].Value)}}
				}
				_, _ = d.cells.Change(change)
			})
			<-time.After(time.Minute)
			if _, leads := leader.Holds("work"); !leads || !finds(d.T, page.Client, health.StoreDamaged) || d.count("s/") > 0 {
				d.Errorf("%s: want a leader, the trouble and no snapshot; leads: %t, snapshots: %d", name, leads, d.count("s/"))
			}
			_, _, err = d.tryOpen(client.Options{})
			if err == nil || !store.SaysDamaged(err.Error()) || !strings.Contains(err.Error(), "its own backup") || strings.Contains(err.Error(), "release") {
				d.Errorf("%s: a new copy says: %v", name, err)
			}
		})
	}
}
