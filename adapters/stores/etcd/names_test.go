//go:build setup

package etcd

import (
	"context"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func TestConnectsWhileTheNameServerIsSilent(t *testing.T) {
	t.Parallel()
	server, name := startEtcd(t, storeserver.Options{Binary: binaries["3.4"]}), resolvetest.New(t)
	name.CheckConnect(t, func(ctx context.Context) error {
		log, err := Open(ctx, options(name.In(server.Address())))
		if err != nil {
			return err
		}
		return log.Close()
	})
}
