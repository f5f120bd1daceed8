package sim

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

func TestAReplayShowsMessagesLeasesAndFaults(t *testing.T) {
	s := steady()
	s.Duration, s.Quiet = Duration(8*sec), Duration(2*sec)
	s.Faults = []FaultRate{{Fault: "member-pause", Every: Duration(4 * sec), Min: Duration(sec), Max: Duration(sec), Steady: true}}
	o := Options{Seed: 1, Scenario: s}
	r := Run(o)
	r.Violations = []check.Violation{{Property: check.ExclusiveLeaseProperty, At: int64(7 * sec), Scope: core.GlobalControl}}
	var history strings.Builder
	replay := o.Replay(&r, &history)

	for _, want := range []string{"sent: keepalive", "delivered: acknowledgement of keepalive", "fault: member-pause"} {
		if !strings.Contains(replay.Explanation, want) || !strings.Contains(history.String(), want) {
			t.Errorf("the explanation or the history lacks %q:\n%s", want, replay.Explanation)
		}
	}
	for _, want := range []string{"open_session", "view of session", "accepts an effect"} {
		if !strings.Contains(history.String(), want) {
			t.Errorf("the history lacks %q", want)
		}
	}
	var spans []Span
	for _, lane := range replay.Timeline.Lanes[:s.Replicas+s.Members] {
		spans = append(spans, lane.Spans...)
	}
	for _, kind := range []SpanKind{SpanRegistrar, SpanLease, SpanScope} {
		if !slices.ContainsFunc(spans, func(s Span) bool { return s.Kind == kind && s.To > s.From }) {
			t.Errorf("the timeline has no %s span", kind)
		}
	}
	if !slices.ContainsFunc(spans, func(s Span) bool {
		return s.Label == "paused" && s.From.Round(10*ms) == 4*time.Second && s.To.Round(10*ms) == 5*time.Second
	}) {
		t.Errorf("the timeline lacks the pause from 4 to 5 s: %v", spans)
	}
}
