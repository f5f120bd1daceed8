package client

import (
	"context"
	"os"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

// A member must know the address of the next node before its own fails.
func TestAllEndpointsAreResolvedInAdvance(t *testing.T) {
	t.Parallel()
	authority, err := transport.NewAuthority("names")
	if err != nil {
		t.Fatal(err)
	}
	ca := filepath.Join(t.TempDir(), "ca.pem")
	if err := os.WriteFile(ca, authority.CertPEM(), 0o600); err != nil {
		t.Fatal(err)
	}
	r, names := newRegistry(t), []*resolvetest.Name{resolvetest.New(t), resolvetest.New(t), resolvetest.New(t)}
	c := newClient(t, "alice", nil, func(o *Options) {
		o.Clock, o.TLS, o.OnlyEndpoints = nil, transport.Files{CA: ca}, true
		o.Bearer = func(context.Context) (string, error) { return "token", nil }
		for _, name := range names {
			o.Endpoints = append(o.Endpoints, name.In(r.serveOnLoopback().address))
		}
	})
	c.caller.keepUp()
	for _, name := range names {
		poll.Until(t, "a query for "+name.Host, name.Asked)
	}
}
