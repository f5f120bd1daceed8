package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/omnirelay/leadership/adapters/config"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/monitor/telemetry"
	"github.com/omnirelay/leadership/internal/network/tokenfile"
)

const prometheusFormat = "prometheus"

func (a *asker) defineSeriesFlag(cmd *cobra.Command) {
	cmd.Flags().UintVar(&a.leaderSeries, "leader-series", uint(config.Default().Metrics.LeaderSeries),
		"most leaders, and most jobs, that have metrics in direct mode; nodes use their setting metrics.leaderSeries")
}

func (a *asker) seriesLimit() int { return int(min(a.leaderSeries, core.MaxScopes)) }

func (a *asker) viewCopy(f func(*registry.Registry, replica.Status)) { a.direct.View(f) }

// measure creates the metrics of a copy that is about to start. They log the incidents to which the alerts refer.
func (a *asker) measure(o *direct.Options) {
	a.metrics = telemetry.NewMetrics(telemetry.Options{
		Direct: true, Store: true, View: a.viewCopy, LeaderSeries: a.seriesLimit(), Started: time.Now(),
		Logger: direct.WithFlags(slog.New(slog.NewTextHandler(a.notes, &slog.HandlerOptions{Level: slog.LevelWarn})), a.storeFlags()...),
	})
	o.OnRecords, o.OnStoreCall, o.OnWrites, o.Health = a.metrics.Observe, a.metrics.StoreCall, a.metrics.StoreWrites, a.metrics.Health()
}

// watchVacancies counts the scopes that stay without a leader for too long, and times the outages, until stop is called.
func (a *asker) watchVacancies(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	o, _ := a.direct.API()
	var watching sync.WaitGroup
	watching.Go(func() { a.metrics.WatchWindow(ctx, config.Default().EvaluationInterval, o.Source.Changed) })
	watching.Go(func() { a.metrics.Health().Run(ctx, a.viewCopy) })
	return func() { cancel(); watching.Wait() }
}

// printMetrics prints nothing unless it has current metrics.
func (a *asker) printMetrics(ctx context.Context) error {
	if a.onlyNodes {
		return errors.New("-o prometheus prints the metrics of jobs and scopes, which --nodes excludes; give only one of them")
	}
	snapshot, err := a.readMetrics(ctx)
	if err != nil {
		return err
	}
	return snapshot.Write(a.out)
}

// readMetrics reads the copy, or the first node that is ready and the troubles of the others.
func (a *asker) readMetrics(ctx context.Context) (telemetry.Snapshot, error) {
	if a.direct != nil {
		a.direct.CheckWrites(ctx, a.timeout)
		snapshot, err := telemetry.TakeSnapshot(a.viewCopy, a.seriesLimit())
		if err != nil {
			return snapshot, err
		}
		return snapshot.WithTroubles(a.direct.Status(a.seriesLimit()))
	}
	var urls []string
	for _, n := range a.cluster.Nodes {
		if n.HTTP != "" && (a.node == "" || a.node == n.GRPC) {
			urls = append(urls, n.HTTP)
		}
	}
	if len(urls) == 0 && a.url != "" {
		urls = []string{a.url}
	} else if len(urls) == 0 {
		return telemetry.Snapshot{}, errors.New("metrics are served only over HTTP: pass --url, or set http for the nodes in the cluster file")
	}
	pages, errs := make([][]byte, len(urls)), make([]error, len(urls))
	var all sync.WaitGroup
	for i, url := range urls {
		all.Go(func() { pages[i], errs[i] = a.scrape(ctx, url) })
	}
	all.Wait()
	var failures string
	for i, url := range urls {
		snapshot, err := telemetry.ParseSnapshot(bytes.NewReader(pages[i]))
		if err = cmp.Or(errs[i], err); err == nil {
			return snapshot.WithTroublesOf(slices.Delete(pages, i, i+1)...), nil
		}
		failures += fmt.Sprintf("%s: %s; ", url, plain(tokenfile.Explain(err, a.tokenPath())))
	}
	return telemetry.Snapshot{}, fmt.Errorf("no node has current metrics: %s%s checks each node", failures, a.hint("status"))
}

func (a *asker) scrape(ctx context.Context, url string) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, a.timeout)
	defer cancel()
	conn := a.connectHTTP(url, a.currentTLS)
	defer func() { _ = conn.Close() }()
	response, err := conn.send(ctx, http.MethodGet, "/metrics", nil, nil)
	if err != nil {
		return nil, err
	}
	defer response.Body.Close()
	return io.ReadAll(http.MaxBytesReader(nil, response.Body, maxHTTPAnswer))
}
