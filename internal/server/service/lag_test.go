package service_test

import (
	"testing"

	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// laggingRegistrar is a node that says that it is short of CPU time.
type laggingRegistrar struct {
	service.Source
	alone bool
}

func (l laggingRegistrar) View(f func(*registry.Registry, replica.Status)) {
	l.Source.View(func(g *registry.Registry, s replica.Status) {
		s.Lagging, s.Overloaded, s.RegistrarLagsAlone = true, true, l.alone
		f(g, s)
	})
}

func TestLoneLagIsShownInTheStatusButNotToldToMembers(t *testing.T) {
	for name, alone := range map[string]bool{"alone": true, "with others": false} {
		virtual.Run(t, name, func(t *testing.T) {
			w := newWorld(t, 1, func(s settings) { s.options.Source = laggingRegistrar{s.options.Source, alone} })
			w.declare("job")
			stream, err := w.nodes[0].member("worker-1").Attach(metadata.AppendToOutgoingContext(w.ctx(), wire.OverloadHeader, "true"))
			if err != nil {
				t.Fatal(err)
			}
			r, told := raw{t: t, stream: stream}, false
			for _, id := range []string{"r1", "r2"} { // the notice may follow the first reply
				if err := stream.Send(opening(id, "worker-1", "job", 1)); err != nil {
					t.Fatal(err)
				}
				r.next(func(m *controlpb.AttachResponse) bool {
					told = told || m.GetOverloaded()
					return m.GetReply() != nil
				})
			}
			status, err := w.nodes[0].client(transport.RoleRead).mesh.ReadStatus(w.ctx(), &controlpb.ReadStatusRequest{})
			if told == alone || !status.GetLoad().GetLagging() {
				t.Errorf("the member was told: %v; the load is {%v}, %v", told, status.GetLoad(), err)
			}
		})
	}
}
