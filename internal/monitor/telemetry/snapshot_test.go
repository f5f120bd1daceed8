package telemetry

import (
	"errors"
	"log/slog"
	"strings"
	"testing"
)

func TestASnapshotIsTheSameFromANodeAndFromARegistry(t *testing.T) {
	w := newWorld(t)
	w.say("activate", "open a", "stand 1 scope=nightly declare=1", "begin 1 nightly 1 monday period=24h", "finish 1 nightly 1")
	node := NewMetrics(Options{Logger: slog.New(slog.DiscardHandler), View: w.View, LeaderSeries: 10, Store: true})
	_, takeErr := TakeSnapshot(w.View, 10)
	_, parseErr := ParseSnapshot(strings.NewReader(scrape(t, node)))
	if !errors.Is(takeErr, errNotReady) || !errors.Is(parseErr, errNotReady) {
		t.Errorf("a copy that is not ready gave %v and %v", takeErr, parseErr)
	}

	w.status.Ready = true
	text := func(s Snapshot, err error) string {
		t.Helper()
		var out strings.Builder
		if err := errors.Join(err, s.Write(&out)); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	taken, parsed := text(TakeSnapshot(w.View, 10)), text(ParseSnapshot(strings.NewReader(scrape(t, node))))
	if taken != parsed {
		t.Errorf("from the registry:\n%s\nfrom the node:\n%s", taken, parsed)
	}
	wantLines(t, taken, "mesh_leadership_ready 1", `mesh_leadership_job_period_seconds{scope="nightly"} 86400`,
		`mesh_leadership_leader{leader="a",scope="nightly",scope_kind="custom"} 1`, `mesh_leadership_scopes{state="led"} 1`)
	for _, unwanted := range []string{" counter\n", "\ngo_", "\nprocess_", "\nmesh_leadership_registrar"} {
		if strings.Contains(taken, unwanted) {
			t.Errorf("the snapshot contains %q", unwanted)
		}
	}
}

func TestOtherTextIsNoSnapshot(t *testing.T) {
	for _, text := range []string{"", "<html>", "up 1\n", "# TYPE mesh_leadership_ready gauge\n"} {
		if _, err := ParseSnapshot(strings.NewReader(text)); err == nil {
			t.Errorf("%q was accepted", text)
		}
	}
}
