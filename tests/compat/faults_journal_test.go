//go:build compat && linux

package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/omnirelay/leadership/tests/internal/judge"
)

// stuckAfter is how long a trial waits while nothing happens. It exceeds every wait that the judge allows.
const stuckAfter = 18 * time.Second

// A journal collects what happens in a trial.
type journal struct {
	mu       sync.Mutex
	clock    judge.Clock
	records  []*record // by the id of the order
	faults   []fault
	progress time.Time // of the latest order or event
	log      strings.Builder
}

// A record is an order with its events: called, cancelled, began, ended and returned.
type record struct {
	order
	player *player
	events map[string]event
}

type fault struct {
	kind     judge.Kind
	scope    string
	from, to time.Time
}

type event struct {
	at     time.Time
	detail string
}

func (j *journal) now() judge.Time {
	j.mu.Lock()
	defer j.mu.Unlock()
	return j.clock.At(time.Now())
}

func (j *journal) logf(format string, args ...any) {
	j.mu.Lock()
	defer j.mu.Unlock()
	fmt.Fprintf(&j.log, "%.3f %s\n", j.clock.At(time.Now()).Seconds(), fmt.Sprintf(format, args...))
}

// lastMessages returns the last lines that a call's player has printed, because a seed may not fail again with -logs. mu is held.
func (j *journal) lastMessages(c *record) string {
	lines := slices.DeleteFunc(slices.Collect(strings.Lines(j.log.String())), func(line string) bool {
		return !strings.Contains(line, " "+c.player.name+": ")
	})
	return strings.Join(lines[max(len(lines)-20, 0):], "")
}

// register gives the orders their ids, and returns the record of the first.
func (j *journal) register(a *player, orders []order) *record {
	j.mu.Lock()
	defer j.mu.Unlock()
	for i := range orders {
		orders[i].ID = len(j.records)
		j.records = append(j.records, &record{orders[i], a, map[string]event{}})
	}
	j.progress = time.Now()
	return j.records[orders[0].ID]
}

func (j *journal) note(id int, name string, e event) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if c := j.records[id]; name != "returned" || c.player.killed.IsZero() {
		c.events[name], j.progress = e, time.Now()
	}
}

// fault records that a fault applies while during runs.
func (j *journal) fault(kind judge.Kind, scope string, during func()) {
	from := time.Now()
	during()
	j.faults = append(j.faults, fault{kind, scope, from, time.Now()})
}

// await waits until each call has had an event or has ended. It gives up on stuck calls, which the judge then reports.
func (j *journal) await(name string, calls ...*record) {
	pending := func(c *record) bool {
		return c.events[name].at.IsZero() && c.events["returned"].at.IsZero() && c.player.killed.IsZero()
	}
	for since, waiting := j.now(), true; waiting; time.Sleep(judge.Tick) {
		j.mu.Lock()
		waiting = slices.ContainsFunc(calls, pending) && j.clock.At(time.Now()) < max(since, j.clock.At(j.progress))+stuckAfter
		j.mu.Unlock()
	}
}

// history returns what has happened so far, without the registry's keys.
func (j *journal) history(direct bool) judge.History {
	j.mu.Lock()
	defer j.mu.Unlock()
	h := judge.History{Faults: slices.Clone(j.clock.Faults), End: j.clock.At(time.Now())}
	for _, f := range j.faults {
		h.Faults = append(h.Faults, judge.Fault{Kind: f.kind, Scope: f.scope, From: j.clock.At(f.from), To: j.clock.At(f.to)})
	}
	for _, c := range j.records {
		if _, called := c.events["called"]; called {
			h.Calls = append(h.Calls, c.call(&j.clock, direct))
		}
	}
	return h
}

func (r *record) call(clock *judge.Clock, direct bool) judge.Call {
	at := func(name string) judge.Time { return clock.At(r.events[name].at) }
	called, command := r.events["called"].at, r.player.language == meshRun
	c := judge.Call{
		ID: r.ID, Process: r.player.name, Scope: r.Scope, Key: r.Key, Attempts: r.Attempts, NoWait: r.NoWait, Command: command,
		Durable: direct && r.Key != "" && r.Work == forever, Signalled: at("cancelled") != judge.Never && (command || r.Style == "signal"),
		Completes: r.Deaf && (r.Key == "" || r.Finish || r.Cancel == 0),
		Called:    at("called"), Due: at("cancelled"), Began: at("began"), Ended: at("ended"), Returned: at("returned"),
		RoundTrip: r.player.roundTrip, TTL: seconds(r.TTL),
		Exited: judge.Never, Killed: clock.At(r.player.killed), Result: r.events["ended"].detail, Outcome: r.events["returned"].detail,
	}
	deadline := called.Add(seconds(r.Timeout))
	// --timeout limits only the wait. The start of the command may be as late as a return.
	met := command && c.Began < clock.At(deadline)+c.Overtime()
	if r.Timeout > 0 && deadline.Before(time.Now()) && !met {
		c.TimedOut = c.Due == judge.Never && r.player.language != goSDK // the end of a context is a cancellation
		if start := min(seconds(r.Timeout), time.Second); r.Exit && c.RoundTrip > 0 {
			c.SlowStart = max(start-(clock.At(called.Add(start))-c.Called), 0)
		}
		c.Due = min(c.Due, clock.At(deadline))
	}
	if command || r.Exit || r.Style == "fork" {
		c.Process, c.Exited = fmt.Sprint(c.Process, ".", c.ID), c.Returned
	}
	if c.Returned != judge.Never {
		returned := r.events["returned"].at
		last := min(returned.Sub(called), time.Second)
		c.Stalled = last - (c.Returned - clock.At(returned.Add(-last)))
		if c.Began != judge.Never && c.Ended == judge.Never { // a signal has ended the function
			c.Ended, c.Result = c.Returned, judge.Stopped
		}
	}
	return c
}
