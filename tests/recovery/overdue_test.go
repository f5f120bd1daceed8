//go:build setup

package recovery_test

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/stores"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
)

func (d *directStore) withClocks(value string) string {
	if strings.Contains(d.url, "?") {
		return d.url + "&leadership.clocks=" + value
	}
	return d.url + "?leadership.clocks=" + value
}

// call makes one call on a new connection.
func (d *directStore) call(url string, c *store.Call) *store.Reply {
	log, err := d.driver(d.Context(), stores.DirectOptions{URL: url})
	must(d, err)
	defer func() { _ = log.Close() }()
	r := log.Do(d.Context(), c)
	if r.Status != store.OK {
		d.Fatal(r.Text)
	}
	return r
}

func TestEveryStoreHasAClockOrCountdowns(t *testing.T) {
	launched := time.Now()
	forEachDirectStore(t, func(d *directStore) {
		fetch := &store.Call{Fetch: &store.Fetch{MaxBytes: 1 << 20, Renewals: true}}
		if d.call(d.withClocks("monotonic"), fetch).Clock != nil {
			d.Error("the setting does not withhold the clock")
		}
		d.says(1, "use wall or monotonic", "status --store "+d.withClocks("sundial"))
		began := time.Now()
		if c := d.call(d.url, fetch).Clock; d.server.Kind() != storeserver.Etcd {
			now, started := time.Unix(0, c.NowNs), time.Unix(0, c.StartedNs)
			if now.Before(began.Add(-time.Second)) || now.After(time.Now()) || started.Before(launched) || started.After(began.Add(2*time.Second)) {
				d.Errorf("at %v the server says that it is %v, and that it started at %v", began, now, started)
			}
			return
		}
		d.call(d.url, &store.Call{Renew: &store.Renew{Countdowns: map[string]time.Duration{"short": 2500 * time.Millisecond, "long": time.Hour}}})
		poll.Until(d, "the end of one countdown", func() bool { return len(d.call(d.url, fetch).Hints) == 1 })
		if took := time.Since(began); took < 2500*time.Millisecond {
			d.Errorf("the countdown took only %v", took)
		}
	})
}

func TestAnOperatorEndsARun(t *testing.T) {
	d := newDirectStore(t, storeserver.Postgres)
	c, err := d.sdk(d.Context(), d.url, client.Options{Logger: slog.New(slog.DiscardHandler), Witness: client.NoWitness})
	must(d, err)
	defer c.Close()
	d.says(1, "nothing to end", "jobs end --scope job")
	_, leads := d.worker("a")
	d.says(1, "not a job", fmt.Sprint("jobs end --scope work --fence ", leads(0)))

	ctx, cancel := context.WithCancel(d.Context())
	defer cancel()
	fences := make(chan uint64, 1)
	go func() {
		defer close(fences)
		_, _ = c.Once(ctx, client.Scope{ID: "job"}, "key", func(ctx context.Context, t client.Token) error {
			defer cancel()
			fences <- t.Fence
			<-ctx.Done()
			return ctx.Err()
		})
	}()
	fence := <-fences
	d.says(1, "can overlap", "jobs end --scope job")
	d.says(1, `job (key "key")`, fmt.Sprint("jobs end --scope job --fence ", fence+1))
	d.says(1, fmt.Sprint(", not ", fence-1), fmt.Sprint("jobs end --scope job --fence ", fence-1))
	d.says(0, "running", "jobs list")
	d.says(0, "can overlap", fmt.Sprint("jobs end --scope job --why terminated --fence ", fence))
	d.says(0, "interrupted", "jobs list")
	d.says(0, "terminated", "mesh leaders audit -o json")
	d.says(0, "leading job", "run --scope job --once key --no-wait -- true")
}
