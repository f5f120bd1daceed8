package virtualcluster_test

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/node"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// lossyStore is a store in memory that can refuse snapshots, and announce deletions.
type lossyStore struct {
	*memstore.Link
	refusesSnapshots, expires atomic.Bool
}

func (s *lossyStore) Change(ctx context.Context, c *store.Change) (uint64, error) {
	if len(c.Write) > 0 && strings.HasPrefix(c.Write[0].Name, "s/") && s.refusesSnapshots.Load() {
		return 0, errors.New("no space left")
	}
	return s.Link.Change(ctx, c)
}

func (s *lossyStore) Expiry(context.Context) stores.Expiry {
	if s.expires.Load() {
		return stores.Expiry{Rule: "tidy", At: time.Date(2000, 2, 1, 0, 0, 0, 0, time.UTC)}
	}
	return stores.Expiry{}
}

func (s *lossyStore) lose(t *testing.T, from, to string) {
	must(s.Link.Change(t.Context(), &store.Change{Server: must(s.Look(t.Context(), store.Range{})).Server, Drop: [][2]string{{from, to}}}))
}

func onLossyStore(t *testing.T) (scenario, *lossyStore) {
	db := &lossyStore{Link: memstore.New(false).Link(time.Millisecond)}
	return newScenario(t, testcluster.Options{
		Configure: func(c *config.Config) {
			c.Registry.Store, c.Registry.Etcd.Endpoints = config.StoreEtcd, []string{"http://127.0.0.1:1"}
			c.HeartbeatInterval, c.ElectionTimeout, c.MaxElectionWindow = 2*time.Second, 20*time.Second, 2*time.Minute // an hour costs little
		},
		OpenStore: func(ctx context.Context, _ *config.Config, _ *slog.Logger) (node.Store, error) {
			return stores.Open(ctx, db, testcluster.ID)
		},
	}), db
}

// wantFinding checks the worst finding of any node with a code. An empty severity means that there is none.
func (s scenario) wantFinding(code health.Code, severity health.Severity, words string) {
	s.t.Helper()
	var views []health.View
	for _, n := range s.Nodes {
		status := must(controlpb.NewLeadershipMeshServiceClient(n.Node.Client()).ReadStatus(s.t.Context(), &controlpb.ReadStatusRequest{}))
		views = append(views, health.View{Name: n.Name, Status: status})
	}
	var got health.Trouble
	for _, trouble := range (health.Advisor{}).Judge(views, time.Now()).Troubles {
		if trouble.Code == code {
			got = trouble
		}
	}
	if got.Severity != severity || !strings.Contains(got.What, words) {
		s.t.Fatalf("%s is %q (%s), want %q (%s)", code, got.Severity, got.What, severity, words)
	}
}

func TestTheRegistrarReportsAndRepairsLostData(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, db := onLossyStore(t)
		s.declareJobs(3)
		time.Sleep(time.Minute)
		s.wantFinding(health.StoreDamaged, "", "")

		db.refusesSnapshots.Store(true)
		db.lose(t, "e/", "e0")
		time.Sleep(time.Minute)
		s.wantFinding(health.StoreDamaged, health.Critical, "entry 1 is missing")
		db.refusesSnapshots.Store(false)
		time.Sleep(time.Minute)
		s.wantFinding(health.StoreDamaged, health.Warning, "complete again")

		db.lose(t, "s/", "s0") // no entry follows this snapshot
		time.Sleep(time.Minute)
		s.wantFinding(health.StoreDamaged, health.Warning, "of the snapshot")
		time.Sleep(health.StoreDamaged.Lingers())
		s.wantFinding(health.StoreDamaged, "", "")

		s.Restart("node-1", "node-2", "node-3")
		for _, n := range s.Nodes {
			if err := n.Node.WaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}
		}
	})
}

func TestAnAnnouncedDeletionIsATroubleWhileItLasts(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s, db := onLossyStore(t)
		db.expires.Store(true)
		time.Sleep(10 * time.Second)
		s.wantFinding(health.StoreExpires, health.Warning, `"tidy" will delete objects of the registry, some of them on 2000-02-01`)
		db.expires.Store(false)
		time.Sleep(10 * time.Second)
		s.wantFinding(health.StoreExpires, "", "")
	})
}
