package shards

import (
	"cmp"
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
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// interval is the pause between two readings of the workers' loads, and the time limit of one.
	interval = time.Second
	// averaged is about how many readings make up a shard's load.
	averaged = 4
	// warmUp is how many readings a new coordinator takes before it returns loads. Two readings give one rate.
	warmUp = 3
	// overlooked is how long a worker counts as reporting after its last report.
	overlooked = 5 * time.Second
)

// Loads is what a coordinator knows about the service at one moment.
type Loads struct {
	// Workers names the processes that report their load and can take shards, in sorted order.
	Workers []string
	// Shards is indexed by shard.
	Shards []Shard
	// Processes describes every healthy process that campaigns for the shards, sorted by name.
	Processes []Process
}

// Process is a worker, whether or not it reports its load.
type Process struct {
	client.Process
	// Silent is how long it has failed to report. It is 0 if its last report arrived.
	Silent time.Duration
	// Calls is the recent average of the calls per second that [Set.Handler] and [Set.Do] ran, and Busy is how many of them were
	// running at a time. Their ratio is the duration of a call.
	Calls, Busy float64
	// OnTime is false if it may hang. It has then been preparing and opening a shard for over 10 s plus twice the time of the
	// slowest shard that this coordinator has seen open.
	OnTime bool
}

// Shard is the place and the load of one shard.
type Shard struct {
	// Worker is the process that owns the shard, or that it is being handed to. It is empty if there is none.
	Worker string
	// Load is the recent average of what the owners passed to [Set.AddLoad], per second. If no worker calls that, it is the
	// time spent in calls for the shard, where the service's average call counts as 1. A shard keeps its load while it
	// moves, unless it is unserved for longer than [Process.OnTime] allows; the load is then 0 until the shard is open.
	Load float64
	// Assigned is true if this coordinator has assigned the shard to Worker.
	Assigned bool
	// Assignee is the process that the shard is assigned to, by any coordinator. It may be gone. It is empty if there is
	// none, and the member id if the assignment names no process.
	Assignee string
	// Failed is true if Assignee has lost the shard or could not prepare for it. The cluster tries again after a pause.
	Failed bool
	// Opening is true if Worker is not known to serve the shard yet.
	Opening bool
	// Held is true if an operator decides where the shard is, by a transfer, a cordon, a preferred member or zones.
	// Assigning the shard would override a transfer or a preference.
	Held bool
	// FormerOwner is the live process that lost the shard by stopping or failing, and may still have its state. It is empty if
	// there is none.
	FormerOwner string
	// Queued is true if the move to Worker has not begun, so that changing it wastes no work. Opening is then true too.
	Queued bool
	// FailedPrepares counts the assignments of the shard whose Prepare has failed or timed out. It is reset when the shard
	// moves, when the worker that failed last is gone, and an hour after that failure.
	FailedPrepares int
	// FailedSlowly is true if the last of those failed only after [core.SlowOpening], as in a timeout. A quicker failure may have
	// been an outage, and is cheap to try again.
	FailedSlowly bool
}

// assignee also accepts a Shard in which only Assigned is set.
func (s Shard) assignee() string {
	if s.Assigned {
		return s.Worker
	}
	return s.Assignee
}

// Coordinator reads the workers' loads and assigns shards to them. It belongs to one leadership, and is not safe for
// concurrent use. Workers are identified by [client.Options.Process], so those names must be unique.
type Coordinator struct {
	set   *Set
	token client.Token
	url   url.URL
	web   *http.Client

	readings int
	counted  bool               // a worker has called AddLoad
	workers  map[string]*worker // by process name, at the last reading
	shards   []history
}

// worker is one reading of a process that campaigns for the shards.
type worker struct {
	client.Process
	at     time.Time
	report *loadReport // nil: it did not report
	heard  time.Time   // when it last reported, or else when it was first asked
	known  bool        // it has reported before
	usage  usage
}

// average follows the latest readings of a rate.
type average struct {
	value float64
	rates int // how many went into it, up to averaged
}

func (a *average) add(rate float64) {
	a.rates = min(a.rates+1, averaged)
	a.value += (rate - a.value) / float64(a.rates)
}

// usage is work per second.
type usage struct{ calls, busy average }

func (u *usage) add(before, now work, elapsed time.Duration) {
	if now.Calls >= before.Calls { // otherwise the process has restarted
		u.calls.add(float64(now.Calls-before.Calls) / elapsed.Seconds())
		u.busy.add(max(0, now.Seconds-before.Seconds) / elapsed.Seconds())
	}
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
	web := &http.Client{Transport: base, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
	return &Coordinator{set: s, token: t, url: *u, web: web, shards: make([]history, s.count)}, nil
}

// Loads waits a second, asks every worker for its load, and returns the averages of the last few seconds. The first call
// takes three seconds.
//
// A worker is left out of [Loads.Workers] if it is drained or unresponsive, or has not reported for five seconds. A failed
// report is logged with [slog.Default]. Loads fails only if ctx ends or the cluster cannot list the workers or the shards.
func (c *Coordinator) Loads(ctx context.Context) (l Loads, _ error) {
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
		workers := c.read(ctx, processes)
		scopes, err := c.set.list(ctx) // last, so that a plan knows what an operator has just done
		if err != nil {
			return Loads{}, err
		}
		l = c.record(workers, scopes)
	}
	return l, ctx.Err()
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
		w, before, u := &worker{Process: p, heard: time.Now()}, c.workers[p.Name], c.url
		if workers[p.Name], u.Host = w, p.Address; before != nil {
			w.heard, w.known, w.usage = before.heard, before.known, before.usage
		}
		reading.Go(func() {
			err := fmt.Errorf("%s has published no address; set Address in its client's options", p.Name)
			if p.Address != "" {
				w.report, err = c.set.readReport(limited, c.web, u.String())
			}
			if w.at = time.Now(); err == nil {
				w.heard, w.known = w.at, true
			} else if ctx.Err() == nil && (before == nil || before.reported()) {
				slog.Warn("cannot read a worker's load, so its shards are not balanced by load", "process", p.Name, "error", err)
			}
		})
	}
	reading.Wait()
	return workers
}

func (w *worker) reported() bool { return w != nil && w.report != nil }

func (w *worker) available() bool {
	return w != nil && w.Eligible && w.known && w.at.Sub(w.heard) < overlooked
}

// record adds a reading to the averages, and returns them with what the cluster knows.
func (c *Coordinator) record(workers map[string]*worker, scopes map[string]*controlpb.Scope) Loads {
	l := Loads{Shards: make([]Shard, len(c.shards))}
	for _, name := range slices.Sorted(maps.Keys(workers)) {
		w := workers[name]
		if before := c.workers[name]; before.reported() && w.reported() {
			w.usage.add(before.report.allWork(), w.report.allWork(), w.at.Sub(before.at))
			c.counted = c.counted || len(w.report.Totals) > 0
		}
		p := Process{Process: w.Process, Silent: w.at.Sub(w.heard), Calls: w.usage.calls.value, Busy: w.usage.busy.value}
		if l.Processes = append(l.Processes, p); w.available() {
			l.Workers = append(l.Workers, name)
		}
	}
	now := time.Now()
	for shard := range c.shards {
		h, scope := &c.shards[shard], scopes[c.set.Scope(shard)]
		owner, s := scope.GetLeader(), describe(scope)
		known := h.measure(shard, uint64(owner.GetFenceToken()), c.workers[owner.GetProcess()], workers[owner.GetProcess()])
		h.follow(scope, s, workers, now)
		s.Load, s.Opening, s.FailedPrepares = h.load.value, s.Opening || !known, h.failedPrepares
		s.FailedSlowly = h.failedPrepares > 0 && h.failedSlowly
		l.Shards[shard] = s
	}
	if !c.counted {
		c.loadByTime(l.Shards)
	}
	c.judgeDelays(l, now)
	for shard, s := range l.Shards {
		l.Shards[shard].Assigned = s.Worker != "" && s.Worker == s.Assignee && s.Worker == c.shards[shard].assigned
	}
	c.workers = workers
	c.readings++
	return l
}

// loadByTime divides the service's calls among the shards by the time that they take.
func (c *Coordinator) loadByTime(shards []Shard) {
	var calls, busy float64
	for _, h := range c.shards {
		calls, busy = calls+h.usage.calls.value, busy+h.usage.busy.value
	}
	for i, h := range c.shards {
		if shards[i].Load = h.usage.calls.value; busy > 0 {
			shards[i].Load = calls * h.usage.busy.value / busy
		}
	}
}

// describe returns what the cluster knows about a shard. A shard that is being handed over counts as its successor's, so
// that a slow handover causes no further moves.
func describe(scope *controlpb.Scope) Shard {
	a := scope.GetAssignment()
	s := Shard{
		Worker: scope.GetLeader().GetProcess(), Assignee: cmp.Or(a.GetProcess(), a.GetMemberId()),
		Opening: scope.GetOpening(), FormerOwner: scope.GetFormerOwner(),
		Held: scope.GetHeld() || scope.GetCordon() != nil || scope.GetZones() != nil || scope.GetPreferredMember() != "",
	}
	if to := scope.GetHandOver().GetToProcess(); to != "" {
		s.Worker, s.Opening = to, true
	}
	switch a.GetReason() {
	case "moving", "queued":
		s.Worker, s.Opening, s.Queued = cmp.Or(a.GetProcess(), s.Worker), true, a.GetReason() == "queued"
	case "backing-off", "settling", "unprepared":
		s.Failed = true
	}
	return s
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
		c.shards[shard].assigned = process
	}
	return nil
}
