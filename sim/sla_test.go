package sim

import (
	"bytes"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
)

func smallDeployment() Deployment {
	return Deployment{
		Nodes: 3, Members: 3, Scopes: 6, Zones: 3, RTT: ms, Sync: ms, LeaseDuration: 2 * sec, ClockDrift: core.DefaultEpsilon,
		ElectionTimeout: core.DefaultElectionTimeout, HeartbeatInterval: core.DefaultHeartbeatInterval,
	}
}

func measure(t *testing.T, d *Deployment, cause string, faults int) Measurement {
	t.Helper()
	m, err := d.Measure(cause, 1, faults, nil)
	if err != nil || len(m.Violations) > 0 {
		t.Fatalf("%s: %v %v", cause, err, m.Violations)
	}
	return m
}

func medianGap(t *testing.T, d *Deployment, cause string) time.Duration {
	t.Helper()
	const faults = 5
	m := measure(t, d, cause, faults)
	if len(m.Gaps) != faults {
		t.Fatalf("%s: %+v, want %d gaps", cause, m, faults)
	}
	return slices.Sorted(slices.Values(m.Gaps))[faults/2]
}

func TestEachCauseTakesAsLongAsItsTimeouts(t *testing.T) {
	lease := [2]time.Duration{1600 * ms, 2100 * ms} // a TTL, less the time since the last keepalive
	want := map[string][2]time.Duration{
		"leader-exit-witnessed": {ms, 50 * ms}, "leader-killed": lease, "leader-paused": lease, "leader-isolated": lease,
		"registrar-killed": {5 * ms, 1500 * ms}, "registrar-silent": {200 * ms, 2500 * ms},
		"leader-and-registrar": {1600 * ms, 4500 * ms}, "zone-lost": {1600 * ms, 4500 * ms},
		"slow-disk": {100 * ms, 5 * sec}, "rolling-restart": {2 * ms, 500 * ms}, "handover": {2 * ms, 25 * ms},
		"split-leader": lease, "split-leader-and-registrar": {1600 * ms, 4500 * ms}, "split-nodes": {200 * ms, 2500 * ms},
		"all-replaced": lease, "successors-new": {ms, 50 * ms}, // so few shards do not wait
	}
	for _, log := range []Log{LogRaft, LogCAS} {
		d := smallDeployment()
		d.Log = log
		for _, c := range Causes() {
			got := medianGap(t, &d, c.Name)
			t.Log(log, c.Name, got)
			if got < want[c.Name][0] || got > want[c.Name][1] {
				t.Errorf("%s, %s: median %v, want within %v", log, c.Name, got, want[c.Name])
			}
		}
	}
}

func TestEachPartOfADeploymentChangesTheGap(t *testing.T) {
	for name, tt := range map[string]struct {
		change      func(*Deployment)
		cause       string
		least, most time.Duration
	}{
		"lease":            {func(d *Deployment) { d.LeaseDuration = 5 * sec }, "leader-paused", 4 * sec, 5100 * ms},
		"round trip":       {func(d *Deployment) { d.RTT = 50 * ms }, "handover", 75 * ms, 250 * ms},
		"disk":             {func(d *Deployment) { d.Sync = 40 * ms }, "handover", 30 * ms, 250 * ms},
		"fast, over QUIC":  {func(d *Deployment) { d.FastScopes = d.Scopes }, "leader-killed", 400 * ms, 850 * ms},
		"fast, over TCP":   {func(d *Deployment) { d.FastScopes, d.TCP = d.Scopes, true }, "leader-killed", 40 * ms, 80 * ms},
		"election timeout": {func(d *Deployment) { d.ElectionTimeout = 3 * sec }, "registrar-silent", 1400 * ms, 9 * sec},
	} {
		d := smallDeployment()
		tt.change(&d)
		if got := medianGap(t, &d, tt.cause); got < tt.least || got > tt.most {
			t.Errorf("%s: median of %s is %v, want %v to %v", name, tt.cause, got, tt.least, tt.most)
		}
	}
}

func TestASlowElectionDeposesOtherLeaders(t *testing.T) {
	d := smallDeployment()
	if m := measure(t, &d, "registrar-silent", 3); m.Deposed != 0 {
		t.Errorf("%d leaders were deposed with the default settings", m.Deposed)
	}
	d.ElectionTimeout, d.MaxElectionWindow = 6*sec, 30*sec
	// An election is quick despite that timeout if both followers fail to send to the registrar.
	if m := measure(t, &d, "registrar-silent", 10); slices.Max(m.DeposedByFault) < d.Scopes-1 {
		t.Errorf("%+v, want every leader deposed that did not resign", m)
	}
}

func TestLosingAMajorityIsAGapThatDoesNotEnd(t *testing.T) {
	d := smallDeployment()
	d.Zones = 2
	if m := measure(t, &d, "zone-lost", 10); !m.Unended {
		t.Errorf("%+v, want a gap that does not end", m)
	}
}

func TestAClusterThatNeverWorksGivesNoSamples(t *testing.T) {
	d := smallDeployment()
	d.LeaseDuration, d.RTT = 100*ms, 200*ms
	if m := measure(t, &d, "handover", 1); !m.Unsettled || len(m.Gaps) > 0 {
		t.Errorf("%+v, want no samples", m)
	}
}

func TestAMeasurementRepeatsWithItsHistory(t *testing.T) {
	d := smallDeployment()
	var history bytes.Buffer
	traced, err := d.Measure("zone-lost", 1, 3, &history)
	if plain := measure(t, &d, "zone-lost", 3); err != nil || !reflect.DeepEqual(plain, traced) {
		t.Errorf("%+v, but traced %+v, %v", plain, traced, err)
	}
	if !strings.Contains(history.String(), "accepts an effect") {
		t.Error("the history shows no effect")
	}
}
