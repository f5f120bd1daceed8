package shards

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
)

const (
	// interval is the pause between two readings of the workers' loads, and the time limit of one.
	interval = time.Second
	// averaged is about how many readings make up a shard's load.
	averaged = 4
	// warmUp is how many readings a new coordinator takes before it returns loads. Two readings give one rate.
	warmUp = 3
	// handoverLimit is how long a shard counts as being on its way to a worker. Prepare may take 30 s.
	handoverLimit = 35 * time.Second
)

// Coordinator reads the workers' loads and assigns shards to them. It belongs to one leadership, and is not safe for
// concurrent use. Workers are identified by [client.Options.Process], so those names must be unique.
type Coordinator struct {
	set   *Set
	token client.Token
	url   url.URL
	web   *http.Client

	readings int
	workers  map[string]*worker // by process name, at the last reading
	shards   []history
}

// worker is one reading of a process that campaigns for the shards.
type worker struct {
	client.Process
	at     time.Time
	totals map[int]uint64
	err    error
}

// history is what a coordinator remembers about a shard.
type history struct {
	owner string // at the last reading; empty: none
	fence uint64 // of the last owner
	load  float64
	rates int // how many went into load, up to averaged

	assignee   string
	assignedAt time.Time
	replaces   uint64 // the fence at the time of the assignment
}

// Coordinate returns a coordinator that acts under t, the token of a scope whose grant allows it to assign these shards.
//
// loadURL is where the workers serve [Set.LoadHandler], such as "http://worker/load". Its host is replaced by each
// worker's address. The requests use base, or [http.DefaultTransport] if base is nil.
func (s *Set) Coordinate(t client.Token, loadURL string, base http.RoundTripper) (*Coordinator, error) {
	u, err := url.Parse(loadURL)
	if err != nil || u.Scheme != "http" && u.Scheme != "https" {
		return nil, fmt.Errorf("shards: invalid load URL %q; use one such as http://worker/load", loadURL)
	}
	s.table() // it fills before the first reading
	web := &http.Client{Transport: base, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &Coordinator{set: s, token: t, url: *u, web: web, shards: make([]history, s.count)}, nil
}

// Loads waits a second, asks every worker for its load, and returns the averages of the last few seconds. The first call
// takes three seconds.
//
// A worker is left out of [Loads.Workers] if it is drained, unresponsive, or does not report. A failed report is logged with
// [slog.Default]. Loads fails only if ctx ends or the cluster cannot list the workers.
func (c *Coordinator) Loads(ctx context.Context) (Loads, error) {
	for first := true; first || c.readings < warmUp; first = false {
		select {
		case <-ctx.Done():
			return Loads{}, ctx.Err()
		case <-time.After(interval):
		}
		processes, err := c.set.client.Processes(ctx, c.set.prefix()+"*")
		if err != nil {
			return Loads{}, fmt.Errorf("shards: cannot list the workers of %s: %w", c.set.name, err)
		}
		c.record(c.read(ctx, processes))
	}
	return c.view(), ctx.Err()
}

// read asks all workers at once.
func (c *Coordinator) read(ctx context.Context, processes []client.Process) map[string]*worker {
	limited, cancel := context.WithTimeout(ctx, interval)
	defer cancel()
	workers := map[string]*worker{}
	var reading sync.WaitGroup
	for _, p := range processes {
		if !p.Healthy {
			continue
		}
		w, before, u := &worker{Process: p}, c.workers[p.Name], c.url
		workers[p.Name], u.Host = w, p.Address
		reading.Go(func() {
			if p.Address == "" {
				w.err = fmt.Errorf("%s has published no address; set Address in its client's options", p.Name)
			} else {
				w.totals, w.err = c.set.readTotals(limited, c.web, u.String())
			}
			if w.at = time.Now(); w.err != nil && ctx.Err() == nil && (before == nil || before.err == nil) {
				slog.Warn("cannot read a worker's load, so its shards are not balanced", "process", p.Name, "error", w.err)
			}
		})
	}
	reading.Wait()
	return workers
}

// record adds a reading to the averages. A shard keeps its load when it moves, because the load follows the keys.
func (c *Coordinator) record(workers map[string]*worker) {
	leaders, _ := c.set.table().Leaders()
	for shard := range c.shards {
		h := &c.shards[shard]
		leader, led := leaders[c.set.Scope(shard)]
		if h.owner = leader.Process; !led {
			continue
		}
		before, now := c.workers[h.owner], workers[h.owner]
		if h.fence == leader.FenceToken && before.reported() && now.reported() && now.totals[shard] >= before.totals[shard] {
			rate := float64(now.totals[shard]-before.totals[shard]) / now.at.Sub(before.at).Seconds()
			h.rates = min(h.rates+1, averaged)
			h.load += (rate - h.load) / float64(h.rates)
		}
		h.fence = leader.FenceToken
	}
	c.workers = workers
	c.readings++
}

func (w *worker) reported() bool { return w != nil && w.err == nil }

func (w *worker) available() bool { return w.reported() && w.Eligible }

// view counts a shard that is being handed over as its assignee's, so that a slow handover causes no further moves.
func (c *Coordinator) view() Loads {
	l := Loads{Shards: make([]Shard, len(c.shards))}
	for _, name := range slices.Sorted(maps.Keys(c.workers)) {
		if c.workers[name].available() {
			l.Workers = append(l.Workers, name)
		}
	}
	for shard, h := range c.shards {
		if c.workers[h.assignee].available() && h.fence == h.replaces && time.Since(h.assignedAt) < handoverLimit {
			h.owner = h.assignee
		}
		l.Shards[shard] = Shard{Worker: h.owner, Load: h.load, Assigned: h.owner != "" && h.owner == h.assignee}
	}
	return l
}

// Assign asks the cluster to hand each shard of the plan to the named process, as [client.Client.Assign] does. An empty name
// removes the shard's assignment. If the coordinator no longer leads, the cluster refuses the call with a stale-token error.
func (c *Coordinator) Assign(ctx context.Context, plan map[int]string) error {
	if len(plan) == 0 {
		return nil
	}
	var assignments []client.Assignment
	for _, shard := range slices.Sorted(maps.Keys(plan)) {
		if shard < 0 || shard >= c.set.count {
			return fmt.Errorf("shards: the plan names shard %d, but %s has the shards 0 to %d", shard, c.set.name, c.set.count-1)
		}
		a := client.Assignment{Scope: c.set.Scope(shard), Process: plan[shard]}
		if w := c.workers[a.Process]; w != nil {
			a.Member = w.Member // so that the call succeeds even if the process has just ended
		}
		assignments = append(assignments, a)
	}
	if err := c.set.client.Assign(ctx, c.token, assignments...); err != nil {
		return fmt.Errorf("shards: %w", err)
	}
	for shard, process := range plan {
		h := &c.shards[shard]
		h.assignee, h.assignedAt, h.replaces = process, time.Now(), h.fence
	}
	return nil
}
