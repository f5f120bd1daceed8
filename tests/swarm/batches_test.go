package swarm

import (
	"context"
	"fmt"
	"maps"
	"math"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/route"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const ruleWholeTable rule = "a router's table is always the registry at the table's cursor, and never goes back"

const (
	tenantPrefix = "tenant/"
	tenants      = 48
	churn        = 12 * time.Second
)

func drawBatches(r *rand.Rand) mix {
	m := mix{ttl: 2 * time.Second}
	m.draw(r, []chance{{withDistance, 50, ""}, {withKills, 50, ""}, {withQuickRestarts, 50, ""}})
	return m
}

// playBatches moves scopes whose routes fill several batches, while routers start, read slowly and lose their streams.
func (w *world) playBatches(r *rand.Rand) {
	b := w.registry.(*clusterBackend)
	w.declareTenants(r)
	var routers []*brittleRouter
	for n := range 8 {
		routers = append(routers, w.startBrittleRouter(r, b, n))
	}
	if own := fork(r); w.has(withQuickRestarts) {
		w.disturbing.Go(func() { time.Sleep(upTo(own, churn)); b.disturb(own, withQuickRestarts) })
	}
	host := w.startDaemon(r, 0, "host", "host", (*proc).hostTenants)
	for n := 0; w.now() < churn; n++ {
		previous := host
		host = w.startDaemon(r, upTo(r, 2*time.Second), "host", numbered("host", n), (*proc).hostTenants)
		if time.Sleep(within(r, time.Second, 2*time.Second)); w.has(withKills) && r.IntN(4) == 0 {
			previous.crash()
		}
		previous.stop()
	}
	w.disturbing.Wait()
	w.closing.Store(true)
	time.Sleep(w.recovery())
	records := w.readTrail(r)
	for _, router := range routers {
		router.look()
		w.with(func() {
			if w.judgeViews(router.proc, router.views, records); len(router.views[len(router.views)-1].leaders) < tenants {
				w.breach(ruleLed, router.name, "some tenants have no leader in its last table")
			}
		})
	}
	w.finish()
}

// declareTenants declares scopes with about a kilobyte of labels each. Some have the same labels, and one is no router's concern.
func (w *world) declareTenants(r *rand.Rand) {
	c := w.newProc(w.ctx, r, "host", "installer").open()
	defer c.Close()
	scopes := []client.Scope{{ID: "unrouted", Kind: "tenant"}}
	for n := range tenants {
		labels, plan := map[string]string{}, r.IntN(tenants)
		for key := range 4 {
			labels[numbered("note", key)] = numbered(strings.Repeat("x", 240), plan)
		}
		scopes = append(scopes, client.Scope{ID: fmt.Sprint(tenantPrefix, n), Kind: "tenant", Labels: labels})
	}
	if err := c.Declare(w.ctx, scopes...); err != nil {
		w.t.Errorf("declaring the tenants: %v", err)
	}
}

func (p *proc) hostTenants() {
	if c := p.open(); c != nil {
		defer c.Close()
		p.campaigns(nil, func() error {
			return c.Run(p.ctx, []client.Scope{{Kind: "tenant"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		})
	}
}

// A brittleRouter follows the tenants over streams that stall and break between any two batches.
type brittleRouter struct {
	*proc
	table atomic.Pointer[route.Table]
	views []tableView // guarded by the history's mu
}

// A tableView is one answer of [route.Table.Leaders].
type tableView struct {
	leaders map[string]route.Leader
	cursor  core.Cursor
}

func (w *world) startBrittleRouter(r *rand.Rand, b *clusterBackend, n int) *brittleRouter {
	router := &brittleRouter{}
	b.credentials = func(p *proc) []grpc.DialOption {
		proof := credentials.NewTLS(b.ClientTLS(b.certificate(p.member)))
		return []grpc.DialOption{grpc.WithTransportCredentials(proof), grpc.WithStreamInterceptor(router.intercept)}
	}
	router.proc = w.newProc(w.ctx, r, "router", numbered("router", n))
	b.credentials = nil
	router.start(upTo(r, churn), func(p *proc) {
		if c := p.open(); c != nil {
			defer c.Close()
			router.table.Store(route.Follow(p.ctx, c, tenantPrefix+"*"))
			<-p.ctx.Done()
		}
	})
	return router
}

func (b *brittleRouter) intercept(
	ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, desc, conn, method, options...)
	if err != nil || method != controlpb.LeadershipRouteService_FollowRoutes_FullMethodName {
		return stream, err
	}
	return brittleStream{stream, b}, nil
}

// look records the table. It is called between all batches, so it sees every state that a caller could.
func (b *brittleRouter) look() {
	if table := b.table.Load(); table != nil {
		b.w.with(func() {
			leaders, cursor := table.Leaders()
			b.views = append(b.views, tableView{leaders, cursor})
		})
	}
}

type brittleStream struct {
	grpc.ClientStream
	router *brittleRouter
}

func (s brittleStream) RecvMsg(m any) error {
	b, w := s.router, s.router.w
	err := s.ClientStream.RecvMsg(m)
	batch, _ := m.(*controlpb.RouteBatch) // the client reads a refusal into an empty message
	if err != nil || batch.GetKind() == controlpb.RouteBatchKind_ROUTE_BATCH_KIND_UNSPECIFIED {
		return err
	}
	if b.look(); w.closing.Load() {
		return nil
	}
	if time.Sleep(upTo(b.r, oneOf(b.r, 0, 0, 1500*time.Millisecond))); b.r.IntN(4) > 0 {
		return nil
	}
	w.with(func() {
		w.note("%s loses its stream before a %v of revision %d", b.proc, batch.GetKind(), batch.GetRevision())
	})
	return status.Error(codes.Unavailable, "the stream was reset")
}

// judgeViews replays the audit trail beside the views of a router. The last view must have all records. mu is held.
func (h *history) judgeViews(p *proc, views []tableView, records []*controlpb.AuditRecord) {
	elected := map[string]*controlpb.AuditRecord{}
	replayTo := func(to core.Cursor) {
		for ; len(records) > 0 && to.Compare(core.Cursor{Revision: records[0].Revision, Ordinal: records[0].Ordinal}) >= 0; records = records[1:] {
			switch r := records[0]; {
			case !strings.HasPrefix(r.Scope, tenantPrefix):
			case r.Kind == "ELECTED":
				elected[r.Scope] = r
			case r.Kind == "STEPPED_DOWN", r.Kind == "EXPIRED", r.Kind == "LOST":
				delete(elected, r.Scope)
			}
		}
	}
	var last tableView
	for _, v := range views {
		if replayTo(v.cursor); v.cursor.Compare(last.cursor) < 0 || !maps.EqualFunc(v.leaders, elected, isElection) {
			h.breach(ruleWholeTable, p.name, "after cursor %v, its %d routes at %v differ from the registry's %d",
				last.cursor, len(v.leaders), v.cursor, len(elected))
		}
		last = v
	}
	if replayTo(core.Cursor{Revision: math.MaxUint64}); !maps.EqualFunc(last.leaders, elected, isElection) {
		h.breach(ruleTables, p.name, "it ends with %d routes at %v, and the registry with %d", len(last.leaders), last.cursor, len(elected))
	}
}

func isElection(l route.Leader, r *controlpb.AuditRecord) bool {
	return l.FenceToken == r.FenceToken && l.Term == r.Term && l.LeaderID == r.MemberId && l.Process == r.Process && l.Address == r.Address &&
		l.ScopeKind == r.ScopeKind && maps.Equal(l.Labels, r.Labels) && l.IssuedAt.Equal(r.IssuedAt.AsTime())
}
