package direct

import (
	"cmp"
	"context"
	"math"
	"os"
	"sync"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/server/inprocess"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/storage/auditquery"
	"github.com/omnirelay/leadership/internal/storage/storetrail"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// limits only stop a runaway loop, because the process is its own only caller.
var limits = access.Limits{RequestsPerSecond: 100_000, Burst: 10_000, StreamsPerCaller: 2 * maxEventStreams, SessionsPerMember: core.MaxDirectSessions}

// maxEventStreams limits the watches and routing tables of one process. A node's default for one caller is the same.
const maxEventStreams = 2048

// front is the public API of a copy.
type front struct {
	api         *service.Server
	server      *inprocess.Server
	caller      access.Caller
	stopTending func()
}

func (c *Copy) newFront(o Options) (*front, error) {
	limiter, err := access.NewLimiter(limits)
	if err != nil {
		return nil, err
	}
	trail := storetrail.New(storetrail.Options{Store: c.store, MaxBytes: math.MaxInt64})
	f := &front{caller: inprocess.Caller(actor(o.Member.MemberID), o.Member.MemberID)}
	f.api = service.New(service.Options{
		Source: source{c.host, c, o.Member.TTL},
		Attach: func(deliver func(core.ReplicaMessage)) (service.Attachment, error) { return c.host.Attach(deliver) },
		Gate:   access.Gate{Limiter: limiter}, Cluster: store.DirectCluster, NodeID: o.Store, Store: o.Store, Epsilon: o.Member.ClockDrift,
		MaxStreams:        maxEventStreams,
		Clock:             c.clock,
		Health:            o.Health,
		SessionsPerMember: core.MaxSessions, // the replica enforces the limit of direct mode
		Audit:             lazyTrail{trail, sync.OnceFunc(func() { c.running.Go(func() { trail.Run(c.life) }) })},
	})
	f.server = inprocess.New(f.api, f.caller)
	c.running.Go(f.server.Serve)
	c.running.Go(func() { f.api.WatchHealth(c.life) })
	if o.Health != nil {
		c.running.Go(func() { o.Health.InspectStore(c.life, health.Inspection{Store: c.store.conn, Logger: c.logger}) })
	}
	tending, cancel := context.WithCancel(c.life)
	var tender sync.WaitGroup
	tender.Go(func() { c.tendJobs(tending) })
	f.stopTending = func() { cancel(); tender.Wait() }
	return f, nil
}

// actor names this process in the audit trail. The name is its own claim, since the store is the only authority.
func actor(member string) string {
	if member != "" {
		return "member/" + member
	}
	host, _ := os.Hostname() // the user's name will do without it
	return MemberID(cmp.Or(os.Getenv("USER"), os.Getenv("USERNAME"), "operator")) + "@" + MemberID(host)
}

func (f *front) close() {
	f.api.EndStreams()
	f.server.Stop()
	f.stopTending()
}

// Dial opens another connection to the copy's API.
func (c *Copy) Dial(endpoint string) (client.Conn, error) { return c.front.server.Dial(endpoint) }

// API returns the options of the copy's API and its caller, for a program that also serves them over HTTP.
func (c *Copy) API() (service.Options, access.Caller) {
	return c.front.api.Options(), c.front.caller
}

// Status returns the copy's status for its metrics; see [service.Server.Status].
func (c *Copy) Status(limit int) *controlpb.ReadStatusResponse {
	return c.front.api.Status(limit)
}

// lazyTrail follows the stored audit trail from the first query on, which most copies never make.
type lazyTrail struct {
	*storetrail.Trail
	start func()
}

// Extent is part of [auditquery.Source].
func (t lazyTrail) Extent(ctx context.Context) (auditquery.Extent, error) {
	t.start()
	return t.Trail.Extent(ctx)
}

// Search is part of [auditquery.Source].
func (t lazyTrail) Search(ctx context.Context, q auditquery.Query) (auditquery.Page, error) {
	t.start()
	return t.Trail.Search(ctx, q)
}
