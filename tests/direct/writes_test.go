package direct_test

import (
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/testkit/memstore"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A refusal returns the error of a change that the store does not accept, or nil.
type refusal func(*store.Change) error

func acceptsAll(*store.Change) error { return nil }
func readOnly(*store.Change) error   { return errors.New("the database is read-only") }
func forbidden(*store.Change) error  { return stores.Deniedf("permission denied") }

// fullTable is like a PostgreSQL whose table cannot grow: it takes deletions and renewals.
func fullTable(c *store.Change) error {
	for _, cell := range c.Write {
		if !strings.HasPrefix(cell.Name, "r/0") {
			return errors.New("could not extend file")
		}
	}
	return nil
}

// pickyStore is a store in memory that can refuse changes.
type pickyStore struct {
	*testing.T
	server     *memstore.Store
	refuses    atomic.Pointer[refusal]
	testWrites atomic.Int32 // attempts
}

func withPickyStore(t *testing.T, name string, test func(*pickyStore)) {
	virtual.Run(t, name, func(t *testing.T) {
		s := &pickyStore{T: t, server: memstore.New(true)}
		s.refuse(acceptsAll)
		test(s)
	})
}

func (s *pickyStore) refuse(r refusal) { s.refuses.Store(&r) }

type pickyLink struct {
	*memstore.Link
	store *pickyStore
	user  refusal
}

func (l pickyLink) Change(ctx context.Context, c *store.Change) (uint64, error) {
	if len(c.Write) > 0 && strings.HasPrefix(c.Write[0].Name, "r/z/w-") {
		l.store.testWrites.Add(1)
	}
	if err := errors.Join(l.user(c), (*l.store.refuses.Load())(c)); err != nil {
		return 0, err
	}
	return l.Link.Change(ctx, c)
}

// start returns a copy, and its connection. user is what the store refuses to this copy alone.
func (s *pickyStore) start(o direct.Options, user refusal) (*direct.Copy, *memstore.Link) {
	link := pickyLink{s.server.Link(time.Millisecond), s, user}
	o.Store, o.Member.Clock, o.Member.Witness = "memory", virtualClock{}, client.NoWitness
	o.Open = func(ctx context.Context, _ *slog.Logger) (*stores.Log, error) {
		return stores.Open(ctx, link, store.DirectCluster)
	}
	if o.Member.Logger == nil {
		o.Member.Logger = slog.New(slog.DiscardHandler)
	}
	c, err := direct.Start(s.Context(), o)
	if err != nil {
		s.Fatal(err)
	}
	s.Cleanup(func() { _ = c.Client.Close() })
	return c, link.Link
}

// lead returns the connection of a copy that leads a service.
func (s *pickyStore) lead() *memstore.Link {
	c, link := s.start(direct.Options{Member: client.Options{MemberID: "leader"}}, acceptsAll)
	go func() {
		_ = c.Client.Run(s.Context(), []client.Scope{{ID: "work"}}, func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
	}()
	poll.Until(s, "a leader", func() bool { _, leads := c.Client.Holds("work"); return leads })
	return link
}

// runJob starts a copy for one job, as cron does.
func (s *pickyStore) runJob(key string) error {
	c, _ := s.start(direct.Options{Member: client.Options{MemberID: "cron"}}, acceptsAll)
	defer c.Client.Close()
	ctx, cancel := context.WithTimeout(s.Context(), 5*time.Second)
	defer cancel()
	_, err := c.Client.Once(ctx, client.Scope{ID: "job"}, key, nothing)
	return err
}

// A reading is what one reader tells.
type reading struct{ reports, listsLeader bool }

func (s *pickyStore) readVerdict(c *direct.Copy) (reading, *health.Verdict) {
	status, err := controlpb.NewLeadershipMeshServiceClient(c.Client).ReadStatus(s.Context(), &controlpb.ReadStatusRequest{})
	if err != nil {
		s.Fatal(err)
	}
	v := health.Advisor{}.Judge([]health.View{{Name: status.GetNode(), Status: status}}, time.Now())
	r := reading{listsLeader: v.Known && status.GetScopes() > status.GetVacantScopes()+status.GetIdleScopes()}
	for _, t := range v.Troubles {
		r.reports = r.reports || t.Code == health.StoreUnavailable && t.Severity == health.Critical && v.Fails()
	}
	return r, v
}

func readMetrics(text string) reading {
	return reading{strings.Contains(text, `code="store-unavailable"`), strings.Contains(text, "\nmesh_leadership_leader{")}
}

// monitors are the page, which keeps running, and the commands, which start again for each reading.
type monitors struct {
	*pickyStore
	user    refusal
	page    *direct.Copy
	metrics *telemetry.Metrics
}

func (s *pickyStore) monitor(user refusal) *monitors {
	m := &monitors{pickyStore: s, user: user}
	m.metrics = telemetry.NewMetrics(telemetry.Options{
		Direct: true, Store: true, LeaderSeries: 10, Logger: slog.New(slog.DiscardHandler),
		View: func(f func(*registry.Registry, replica.Status)) { m.page.View(f) },
	})
	m.page, _ = s.start(direct.Options{Health: m.metrics.Health(), OnStoreCall: m.metrics.StoreCall, OnWrites: m.metrics.StoreWrites}, user)
	m.metrics.WatchStatus(m.page.Status)
	time.Sleep(5 * time.Second)
	return m
}

func (m *monitors) wantFromPage(want reading) {
	m.Helper()
	scrape := httptest.NewRecorder()
	m.metrics.Handler().ServeHTTP(scrape, httptest.NewRequestWithContext(m.Context(), http.MethodGet, "/metrics", nil))
	if got := readMetrics(scrape.Body.String()); got != want || strings.Contains(scrape.Body.String(), "_store_up 0") != want.reports {
		m.Errorf("the page's metrics tell %+v, want %+v and store_up to agree", got, want)
	}
	ctx, cancel := context.WithTimeout(m.Context(), time.Second) // the client retries
	defer cancel()
	if _, err := controlpb.NewLeadershipRegistryServiceClient(m.page.Client).ListScopes(ctx, &controlpb.ListScopesRequest{}); (err != nil) != want.reports {
		m.Errorf("the page's list of scopes has the error %v, want one only in an outage", err)
	}
	if got, v := m.readVerdict(m.page); got != want {
		m.Errorf("the page's verdict tells %+v, want %+v: %v", got, want, v.Troubles)
	}
}

func (m *monitors) wantFromAll(want reading) {
	m.Helper()
	m.wantFromPage(want)
	c, _ := m.start(direct.Options{}, m.user)
	defer c.Client.Close()
	c.Settle(m.Context())
	c.CheckWrites(m.Context(), time.Second)
	if got, v := m.readVerdict(c); got != want {
		m.Errorf("status tells %+v, want %+v: %v", got, want, v.Troubles)
	}
	snapshot, err := telemetry.TakeSnapshot(c.View, 10)
	if err == nil {
		snapshot, err = snapshot.WithTroubles(c.Status(10))
	}
	var text strings.Builder
	if err := errors.Join(err, snapshot.Write(&text)); err != nil || readMetrics(text.String()) != want {
		m.Errorf("the export tells %+v, want %+v: %v", readMetrics(text.String()), want, err)
	}
}

func TestEveryReaderReportsAStoreThatRefusesWrites(t *testing.T) {
	for _, led := range []bool{false, true} {
		withPickyStore(t, map[bool]string{false: "idle", true: "with a leader"}[led], func(s *pickyStore) {
			if err := s.runJob("first"); err != nil {
				s.Fatal(err)
			}
			if led {
				s.lead()
			}
			m := s.monitor(acceptsAll)
			m.wantFromAll(reading{listsLeader: led})
			s.refuse(readOnly)
			time.Sleep(20 * time.Second)
			m.wantFromAll(reading{reports: true})
			s.refuse(acceptsAll)
			time.Sleep(15 * time.Second)
			m.wantFromAll(reading{listsLeader: led})
		})
	}
}

func TestThePageMakesNoTestWritesWhileCopiesWrite(t *testing.T) {
	withPickyStore(t, "a service", func(s *pickyStore) {
		s.lead()
		s.monitor(acceptsAll)
		if time.Sleep(2 * time.Minute); s.testWrites.Load() != 1 {
			s.Errorf("%d test writes, want only that of the start", s.testWrites.Load())
		}
	})
	withPickyStore(t, "a job with a long lease", func(s *pickyStore) {
		c, _ := s.start(direct.Options{Member: client.Options{MemberID: "cron", TTL: 10 * time.Minute}}, acceptsAll)
		go func() {
			_, _ = c.Client.Once(s.Context(), client.Scope{ID: "job"}, "key", func(ctx context.Context, _ client.Token) error { <-ctx.Done(); return nil })
		}()
		s.monitor(acceptsAll)
		if time.Sleep(2 * time.Minute); s.testWrites.Load() != 1 {
			s.Errorf("%d test writes, want only that of the start", s.testWrites.Load())
		}
	})
}

func TestThePageReportsAStoreThatTakesOnlyRenewals(t *testing.T) {
	for name, meet := range map[string]func(*pickyStore){
		"a job is refused": func(s *pickyStore) {
			if err := s.runJob("key"); err == nil {
				s.Fatal("the job ran")
			}
		},
		"status is refused": func(s *pickyStore) {
			c, _ := s.start(direct.Options{}, acceptsAll)
			c.CheckWrites(s.Context(), time.Second)
		},
	} {
		withPickyStore(t, name, func(s *pickyStore) {
			s.lead()
			m := s.monitor(acceptsAll)
			s.refuse(fullTable)
			meet(s)
			time.Sleep(20 * time.Second)
			m.wantFromAll(reading{reports: true})
			time.Sleep(time.Minute)
			m.wantFromPage(reading{reports: true})
			s.refuse(acceptsAll)
			time.Sleep(10 * time.Second)
			m.wantFromAll(reading{listsLeader: true})
		})
	}
}

func TestAMonitorThatMayOnlyReadIsNoOutage(t *testing.T) {
	withPickyStore(t, "idle, led, and then refused to all", func(s *pickyStore) {
		if err := s.runJob("first"); err != nil {
			s.Fatal(err)
		}
		m := s.monitor(forbidden)
		time.Sleep(time.Minute)
		m.wantFromAll(reading{})
		if _, v := s.readVerdict(m.page); v.State != health.Healthy || len(v.Notes) != 1 || !strings.Contains(v.Notes[0], "permission denied") {
			s.Errorf("the state is %s, with the notes %q", v.State, v.Notes)
		}
		s.lead()
		time.Sleep(time.Minute)
		m.wantFromAll(reading{listsLeader: true})
		s.refuse(readOnly)
		time.Sleep(20 * time.Second)
		m.wantFromAll(reading{reports: true})
		s.refuse(acceptsAll)
		time.Sleep(15 * time.Second)
		m.wantFromAll(reading{listsLeader: true})
	})
	withPickyStore(t, "but a page that loses its right to write reports it until a copy writes", func(s *pickyStore) {
		var revoked atomic.Bool
		m := s.monitor(func(c *store.Change) error {
			if revoked.Load() {
				return forbidden(c)
			}
			return nil
		})
		revoked.Store(true)
		time.Sleep(20 * time.Second)
		m.wantFromPage(reading{reports: true})
		if err := s.runJob("key"); err != nil {
			s.Fatal(err)
		}
		time.Sleep(time.Minute)
		m.wantFromPage(reading{})
	})
}
