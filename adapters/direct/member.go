package direct

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/inprocess"
)

// Driver opens the log of a registry in direct mode.
type Driver func(context.Context, stores.DirectOptions) (*stores.Log, error)

// Open starts a copy for an application, and returns its client.
func Open(ctx context.Context, kind string, driver Driver, url string, o client.Options) (*client.Client, error) {
	o.MemberID, o.Logger = cmp.Or(o.MemberID, MemberID(os.Args[0])), cmp.Or(o.Logger, slog.Default())
	c, err := Start(ctx, Options{Store: kind, Member: o, Open: func(ctx context.Context, logger *slog.Logger) (*stores.Log, error) {
		return driver(ctx, stores.DirectOptions{URL: url, Logger: logger})
	}})
	if err != nil {
		return nil, fmt.Errorf("cannot open the registry in %s: %w", kind, err)
	}
	c.Settle(ctx)
	return c.Client, nil
}

// MemberID returns the default member id of a program, which all its copies share.
func MemberID(program string) string {
	id := strings.Map(func(r rune) rune {
		if core.CheckMemberID("", string(r)) != nil {
			return '_'
		}
		return r
	}, filepath.Base(program))
	return fmt.Sprintf("%.*s", core.MaxMemberID, id)
}

// memberOptions connects the SDK to this copy.
func (c *Copy) memberOptions(o client.Options) client.Options {
	o.Endpoints, o.OnlyEndpoints, o.Cluster = []string{inprocess.Endpoint}, true, store.DirectCluster
	o.Dial, o.TLS, o.Bearer, o.UnsignedTokens = c.Dial, transport.Files{}, nil, true
	o.Witness = cmp.Or(witness.Find(o.Witness, ""), client.NoWitness)
	o.Logger = slog.New(withoutEndpoints{o.Logger.Handler()})
	after := o.AfterClose
	o.AfterClose = func() {
		if err := c.stop(); err != nil {
			c.logger.Warn("cannot close the connection to the store", "error", err)
		}
		if after != nil {
			after()
		}
	}
	return o
}

// withoutEndpoints drops the SDK's messages about its connection, which is in memory. The copy logs what is wrong with
// the store instead.
type withoutEndpoints struct{ slog.Handler }

func (h withoutEndpoints) Handle(ctx context.Context, r slog.Record) error {
	for a := range r.Attrs {
		if a.Key == "endpoint" {
			return nil
		}
	}
	return h.Handler.Handle(ctx, r)
}
