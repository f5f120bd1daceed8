package placement_test

import (
	"crypto/rand"
	"log/slog"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// connect returns the client of a new process, and a function that disconnects it for good, as SIGKILL does. Package
// leadershiptest can only cut off a whole member, and the workers of a service share one.
func (s *service) connect(o client.Options) (c *client.Client, disconnect func()) {
	o.Clock, o.Witness, o.UnsignedTokens, o.Logger = virtual.Clock[core.Time]{}, client.NoWitness, true, slog.New(slog.DiscardHandler)
	if s.direct {
		link := s.store.Link(2 * time.Millisecond)
		started, err := direct.Start(s.t.Context(), direct.Options{Store: "memory", Open: link.Open, Member: o})
		s.check(err)
		return started.Client, func() { link.Set(memstore.Refusing) }
	}
	relay, key := s.cluster.Member(client.Options{MemberID: o.MemberID}), witness.NewKey()
	if s.witness {
		o.Labels = key.Label(o.Labels)
	}
	o.Endpoints, o.OnlyEndpoints = []string{"relay:1"}, true
	o.Dial = func(string) (client.Conn, error) { return borrowedConn{s.linkOf(o.Process, relay)}, nil }
	o.AfterClose = func() { relay.Close() }
	c, err := client.New(o)
	s.check(err)
	return c, func() {
		relay.Close()
		if s.witness {
			s.reportExit(key)
		}
	}
}

// A borrowedConn leaves its connection open when it is closed.
type borrowedConn struct{ grpc.ClientConnInterface }

func (borrowedConn) Close() error { return nil }

// reportExit makes the call of a witness. The real one needs a Unix socket, which stops virtual time.
func (s *service) reportExit(key witness.Key) {
	c := s.cluster.Member(client.Options{MemberID: "witness"})
	defer c.Close()
	answer, err := controlpb.NewLeadershipWitnessServiceClient(c).ReportExit(s.t.Context(), &controlpb.ReportExitRequest{Key: string(key)})
	s.check(err)
	if len(answer.GetSessions()) == 0 {
		s.t.Error("the witness's report ended no session")
	}
}

// spreadOverZones declares the shards as omnirelay mesh scopes declare --spread does.
func (s *service) spreadOverZones() {
	request := &controlpb.DeclareScopesRequest{RequestId: rand.Text()}
	for shard := range s.shards {
		request.Scopes = append(request.Scopes, &controlpb.ScopeSpec{Id: scopeOf(shard), Zones: &controlpb.ZonePreference{Spread: true}})
	}
	_, err := s.cluster.Registry().DeclareScopes(s.t.Context(), request)
	s.check(err)
}
