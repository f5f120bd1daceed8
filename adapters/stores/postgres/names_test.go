//go:build setup

package postgres_test

import (
	"context"
	"testing"

	"github.com/omnirelay/leadership/adapters/stores/postgres"
	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func TestConnectsWhileTheNameServerIsSilent(t *testing.T) {
	t.Parallel()
	server, name := start(t), resolvetest.New(t)
	name.CheckConnect(t, func(ctx context.Context) error {
		log, err := postgres.Open(ctx, postgres.Options{URL: name.In(server.URL()), ClusterID: cluster})
		if err != nil {
			return err
		}
		return log.Close()
	})
}
