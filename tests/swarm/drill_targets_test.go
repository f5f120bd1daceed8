//go:build setup

package swarm

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strconv"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	monitorID      = "monitor"
	monitorTimeout = time.Second
)

// A target is a node, or the page of direct mode.
type target struct {
	name    string
	metrics func(context.Context) string // empty if the scrape fails
	status  func(context.Context) (*controlpb.ReadStatusResponse, error)

	returned time.Duration // from its last routine restart

	// The history's mu guards these.
	dropped bool // by service discovery
	hidden  bool // its scrapes fail
	pod     int
}

func readStatus(ctx context.Context, c grpc.ClientConnInterface) (*controlpb.ReadStatusResponse, error) {
	return controlpb.NewLeadershipMeshServiceClient(c).ReadStatus(ctx, &controlpb.ReadStatusRequest{})
}

func (d *drill) nodeTarget(n *testcluster.Machine) *target {
	secure, web := d.cluster.ClientTLS(d.cluster.certificate(operatorID)), d.cluster.Transport(monitorID)
	web.TLSClientConfig = secure.Clone()
	dial := func() *grpc.ClientConn {
		return must(grpc.NewClient("passthrough:///"+n.Address(), grpc.WithTransportCredentials(credentials.NewTLS(secure)), d.cluster.DialOption(monitorID)))
	}
	conn, url := dial(), "https://"+n.Config.Listeners.HTTP+"/metrics"
	d.t.Cleanup(func() { conn.Close(); web.CloseIdleConnections() })
	return &target{
		name: n.Name,
		metrics: func(ctx context.Context) string {
			answer, err := web.RoundTrip(must(http.NewRequestWithContext(ctx, http.MethodGet, url, nil)))
			if err != nil {
				return ""
			}
			defer answer.Body.Close()
			text, err := io.ReadAll(answer.Body)
			if err != nil || answer.StatusCode != http.StatusOK {
				return ""
			}
			return string(text)
		},
		status: func(ctx context.Context) (*controlpb.ReadStatusResponse, error) {
			status, err := readStatus(ctx, conn)
			if err != nil { // the next command knows nothing of this connection's backoff
				conn.Close()
				conn = dial()
			}
			return status, err
		},
	}
}

// pageTarget starts a copy with metrics, as omnirelay mesh page does.
func (d *drill) pageTarget() *target {
	var page *direct.Copy
	metrics := telemetry.NewMetrics(telemetry.Options{
		Direct: true, Store: true, LeaderSeries: d.plan.leaderSeries, Started: time.Now(), Logger: d.logger,
		View: func(f func(*registry.Registry, replica.Status)) { page.View(f) },
	})
	b := d.registry.(*storeBackend)
	page = must(direct.Start(d.ctx, direct.Options{
		Store: "memory", Open: countedLink{b.store.Link(time.Millisecond), &b.transactions}.Open, OnRecords: metrics.Observe, OnStoreCall: metrics.StoreCall,
		Health: metrics.Health(), OnWrites: metrics.StoreWrites,
		Member: client.Options{Logger: d.logger, Clock: &testcluster.Clock{}, Witness: client.NoWitness},
	}))
	metrics.WatchStatus(page.Status)
	d.running.Go(func() { metrics.Health().Run(d.ctx, page.View) })
	d.running.Go(func() {
		defer page.Client.Close()
		o, _ := page.API()
		metrics.WatchWindow(d.ctx, time.Second/10, o.Source.Changed)
	})
	return &target{
		name: "page",
		metrics: func(ctx context.Context) string {
			answer := httptest.NewRecorder()
			metrics.Handler().ServeHTTP(answer, httptest.NewRequestWithContext(ctx, http.MethodGet, "/metrics", nil))
			return answer.Body.String()
		},
		status: func(ctx context.Context) (*controlpb.ReadStatusResponse, error) { return readStatus(ctx, page.Client) },
	}
}

// dropTarget removes a stopped node from service discovery, if the drill has that.
func (d *drill) dropTarget(i int) (restore func()) {
	if !d.has(withDiscovery) {
		return func() {}
	}
	t := d.targets[i]
	d.with(func() { t.dropped = true })
	return func() { d.with(func() { t.dropped, t.pod = false, t.pod+1 }) }
}

// watchTargets scrapes the targets and asks for the status at every multiple of the scrape interval.
func (d *drill) watchTargets(ctx context.Context) {
	for at := d.plan.scrapeEvery; ; at += d.plan.scrapeEvery {
		if pause(ctx, at-d.now()); ctx.Err() != nil {
			return
		}
		s := &sight{at: at, samples: map[string]string{}, tiles: map[string]float64{}, known: map[nodeTrouble]bool{}}
		call, cancel := context.WithTimeout(d.ctx, monitorTimeout)
		views := make([]health.View, len(d.targets))
		var all sync.WaitGroup
		for i, t := range d.targets {
			all.Go(func() {
				text := t.metrics(call)
				d.with(func() { d.addSamples(s, t, text) })
			})
			all.Go(func() { views[i] = t.view(call) })
		}
		all.Wait()
		cancel()
		d.with(func() { d.addKnown(s, views) })
		best := health.Freshest(views)
		s.verdict, s.statusReady = *health.Advisor{}.Judge(views, time.Now()), best != nil && best.GetStale() == ""
		d.sights = append(d.sights, s)
	}
}

// addKnown notes the warnings and worse that each scraped node finds in its own status. mu is held.
func (d *drill) addKnown(s *sight, views []health.View) {
	for i, view := range views {
		if t := d.targets[i]; view.Status == nil || t.dropped || t.hidden {
			continue
		}
		for _, series := range (health.Advisor{}).Judge([]health.View{view}, time.Now()).Series() {
			if series.Severity != health.Info {
				s.known[nodeTrouble{view.Name, series.Code, series.Subject}] = true
			}
		}
	}
}

func (t *target) view(ctx context.Context) health.View {
	status, err := t.status(ctx)
	if err != nil {
		return health.View{Name: t.name, Address: t.name, Failure: err.Error()}
	}
	return health.View{Name: status.GetNode(), Address: t.name, Status: status}
}

// addSamples keeps the samples that a rule or a tile reads, with the labels that Prometheus would add. mu is held.
func (d *drill) addSamples(s *sight, t *target, text string) {
	if t.dropped {
		return
	}
	if t.hidden {
		text = ""
	}
	labels := fmt.Sprintf(`{job="leadership",instance=%q`, numbered(t.name, t.pod))
	s.samples["up"+labels+"}"] = strconv.Itoa(min(len(text), 1))
	for line := range strings.Lines(text) {
		end := strings.IndexAny(line, "{ ")
		if end < 0 || !d.monitoring.reads[line[:end]] {
			continue
		}
		space := strings.LastIndexByte(line, ' ')
		name, own, value := line[:end], strings.Trim(line[end:space], "{}"), must(strconv.ParseFloat(strings.TrimSpace(line[space:]), 64))
		if strings.HasSuffix(name, "_timestamp_seconds") && value != 0 {
			value -= float64(d.began.Unix()) // promtool's clock starts at 0
		}
		s.samples[name+labels+","+own+"}"] = strconv.FormatFloat(value, 'f', -1, 64)
		s.ready = s.ready || name == "mesh_leadership_ready" && value == 1
	}
}
