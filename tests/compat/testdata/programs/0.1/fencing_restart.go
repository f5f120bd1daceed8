// From docs/fencing.md, "After a restart", which names these calls in words.

package program

import (
	"context"
	"database/sql"
	"github.com/omnirelay/leadership/adapters/fence"
	"github.com/omnirelay/leadership/adapters/fence/redisfence"
	"github.com/omnirelay/leadership/adapters/fence/sqlfence"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func seeded(ctx context.Context, registry controlpb.LeadershipRegistryServiceClient, client controlpb.LeadershipControlServiceClient) error {
	guard, err := fence.New(ctx, fence.Options{Seeder: fence.SeedFrom(registry)})
	if err != nil {
		return err
	}
	if err := guard.Seed(ctx); err != nil {
		return err
	}
	return guard.Follow(ctx, client)
}

func inPostgres(db *sql.DB) (fence.Marks, error) { return sqlfence.DefaultSchema.Marks(db) }

func inRedis(guard *redisfence.Guard) fence.Marks { return guard.Marks() }
