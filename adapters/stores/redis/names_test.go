//go:build setup

package redis

import (
	"context"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func TestConnectsWhileTheNameServerIsSilent(t *testing.T) {
	t.Parallel()
	server, name := startServer(t), resolvetest.New(t)
	name.CheckConnect(t, func(ctx context.Context) error {
		log, err := Open(ctx, testOptions(name.In(server.Address())))
		if err != nil {
			return err
		}
		return log.Close()
	})
}
