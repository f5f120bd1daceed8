package sim

import (
	"regexp"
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

	for _, want := range []string{"sent: keepalive", "delivered: acknowledgement of keepalive", "fault: member-pause", "lasts until"} {
		if !strings.Contains(replay.Explanation, want) || !strings.Contains(history.String(), want) {
			t.Errorf("the explanation or the history lacks %q:\n%s", want, replay.Explanation)
		}
	}
	for _, want := range []string{"open_session", "view of session", "accepts an effect",
		"the clock of replica-1 runs", "the clock of m1 runs"} {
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

func TestATraceShowsTheEndOfAPausedMembersLease(t *testing.T) {
	s := steady()
	s.Duration, s.Quiet = Duration(9*sec), Duration(2*sec)
	s.Faults = []FaultRate{{Fault: "member-pause", Every: Duration(4 * sec), Min: Duration(3 * sec), Max: Duration(3 * sec), Steady: true}}
	o := Options{Seed: 1, Scenario: s}
	r := Run(o)
	var history strings.Builder
	if replay := o.Replay(&r, &history); replay.Explanation != "" {
		t.Fatal(replay.Explanation)
	}
	end := regexp.MustCompile(`(?m)^ +(\S+)  (the lease of \S+ for session \d+) ends$`).FindStringSubmatch(history.String())
	if end == nil || !strings.Contains(history.String(), end[2]+" lasts until "+end[1]+":") {
		t.Errorf("no lease ends at the time that its last renewal named: %q", end)
	}
}
