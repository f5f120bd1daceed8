package telemetry

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

// Each call and what became of it is there from the start, at 0; without an external
// store there is nothing of it.
func TestStoreMetricsAreThereFromTheStart(t *testing.T) {
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: newWorld(t).View, Store: true})
	wantLines(t, scrape(t, m),
		`mesh_leadership_store_calls_total{call="append",status="ok"} 0`,
		`mesh_leadership_store_calls_total{call="trail",status="unfit"} 0`,
		`mesh_leadership_store_call_seconds_count{call="close"} 0`,
		`mesh_leadership_store_up 0`)
	m.StoreCall(&store.Call{Checkpoint: &store.Checkpoint{}}, &store.Reply{Status: store.Refused}, 3*time.Second)
	wantLines(t, scrape(t, m),
		`mesh_leadership_store_calls_total{call="checkpoint",status="refused"} 1`,
		`mesh_leadership_store_call_seconds_sum{call="checkpoint"} 3`,
		`mesh_leadership_store_up 1`)
	without := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: newWorld(t).View})
	if text := scrape(t, without); strings.Contains(text, "store_") {
		t.Error("a node without an external store tells of one")
	}
}

// Every call has a name of its own.
func TestStoreCallsAreNamed(t *testing.T) {
	calls := []store.Call{
		{Append: &store.Append{}}, {Confirm: &store.Confirm{}}, {Fetch: &store.Fetch{}}, {Publish: &store.Publish{}},
		{Checkpoint: &store.Checkpoint{}}, {Attest: &store.Attest{}}, {Close: &store.Close{}}, {Replace: &store.Replace{}},
		{Renew: &store.Renew{}}, {Trail: &store.Trail{}},
	}
	for i, c := range calls {
		if name := storeCallName(&c); name != storeCalls[i] {
			t.Errorf("%+v is called %q, want %q", c, name, storeCalls[i])
		}
	}
}

// An outage is logged once, with its reason, and so is its end.
func TestOutagesAreLoggedOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		m := NewMetrics(Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), View: newWorld(t).View, Store: true})
		call := &store.Call{Fetch: &store.Fetch{}}
		ok, failed := &store.Reply{Status: store.OK}, &store.Reply{Status: store.Failed, Text: "connection refused"}
		tell := func(r *store.Reply, took time.Duration) {
			time.Sleep(time.Second)
			m.StoreCall(call, r, took)
		}
		wantLog := func(lines int, last string) {
			t.Helper()
			all := strings.Split(strings.TrimSpace(log.String()), "\n")
			if len(all) != lines || !strings.Contains(all[lines-1], last) {
				t.Fatalf("want %d lines, the last with %q; have\n%s", lines, last, log.String())
			}
		}
		tell(ok, time.Millisecond)
		wantLog(1, `msg="the store answers"`)
		tell(failed, 2*time.Second) // one that was answered began later
		tell(ok, time.Millisecond)
		wantLog(1, "")
		for range 10 {
			tell(failed, 100*time.Millisecond)
		}
		wantLog(2, `level=WARN msg="the store does not answer" call=fetch reason="connection refused"`)
		wantLines(t, scrape(t, m), "mesh_leadership_store_up 0")
		tell(ok, time.Millisecond)
		tell(ok, time.Millisecond)
		wantLog(3, `msg="the store answers again" after=10.1s`)
		wantLines(t, scrape(t, m), "mesh_leadership_store_up 1")
	})
}

// A full store answers reads. It counts as down until any node's write succeeds, and that is logged once.
func TestRejectedWritesAreLoggedOnce(t *testing.T) {
	var log bytes.Buffer
	m := NewMetrics(Options{Logger: slog.New(slog.NewTextHandler(&log, nil)), View: newWorld(t).View, Store: true})
	fetch := func(beat uint64) {
		m.StoreCall(&store.Call{Fetch: &store.Fetch{}}, &store.Reply{Status: store.OK, Lead: &store.Lead{Term: 1, Beat: beat}}, 0)
	}
	fetch(7)
	for range 3 {
		m.StoreCall(&store.Call{Append: &store.Append{}}, &store.Reply{Status: store.Failed, Text: "full"}, 0)
		fetch(7)
		wantLines(t, scrape(t, m), "mesh_leadership_store_up 0")
	}
	fetch(8)
	wantLines(t, scrape(t, m), "mesh_leadership_store_up 1")
	lines := strings.Split(strings.TrimSpace(log.String()), "\n")
	if len(lines) != 3 || !strings.Contains(lines[1], `"the store does not accept writes" call=append reason=full`) || !strings.Contains(lines[2], "accepts writes again") {
		t.Errorf("the log:\n%s", &log)
	}
}

// A full PostgreSQL accepts the registrar's heartbeats between its failed appends.
func TestHeartbeatsDoNotHideFailedAppends(t *testing.T) {
	m := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: newWorld(t).View, Store: true})
	entry := &store.Call{Append: &store.Append{Guard: store.Position{Term: 1}, Lead: &store.Lead{Term: 1, Last: 5}}}
	beat := func(n uint64) {
		m.StoreCall(&store.Call{Confirm: &store.Confirm{Beat: true}}, &store.Reply{Status: store.OK, Lead: &store.Lead{Term: 1, Last: 4, Beat: n}}, 0)
	}
	beat(1)
	m.StoreCall(entry, &store.Reply{Status: store.Failed, Text: "full"}, 0)
	beat(2)
	wantLines(t, scrape(t, m), "mesh_leadership_store_up 0")
	m.StoreCall(entry, &store.Reply{Status: store.OK, Lead: &store.Lead{Term: 1, Last: 5, Beat: 2}}, 0)
	wantLines(t, scrape(t, m), "mesh_leadership_store_up 1")
}
