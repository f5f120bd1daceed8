package sim

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/sim/check"
)

// trace receives a line for each thing that happens, if the run is traced. It keeps the lines that can explain a
// violation.
type trace struct {
	out       io.Writer // receives every line; may be nil
	count     int
	events    []line
	renewals  map[core.SessionID][]line        // the latest keepalives, acknowledgements and leases
	leaders   map[string][]core.SessionID      // by scope: the last two sessions that gained it
	leases    map[*member]tracedLease          // nil: leases are not traced
	leaseEnds map[core.SessionID]time.Duration // in true time, as of stopAt
	stopAt    int64                            // renewals after this instant are not kept
	timeline  *timelineRecorder                // may be nil
}

type line struct {
	number int
	at     int64
	about  string // a scope or process; empty: everything
	text   string
}

const (
	// explanationLines is how many events explain a violation.
	explanationLines = 40
	// renewalLines is how many lines about the keepalives of each session involved are added to those events.
	renewalLines = 30
	// maxEvents bounds the memory of a trace. The older half is dropped when it is reached.
	maxEvents = 1 << 20
)

// aboutRequests marks lines about requests. They are shown only for a violation without a
// scope.
const aboutRequests = "requests"

// write numbers a line and adds it to the full history.
func (t *trace) write(at int64, about, text string) line {
	t.count++
	l := line{t.count, at, about, text}
	if t.out != nil {
		fmt.Fprintln(t.out, l)
	}
	return l
}

func (t *trace) add(at int64, about, text string) {
	if len(t.events) == maxEvents {
		t.events = slices.Delete(t.events, 0, maxEvents/2)
	}
	t.events = append(t.events, t.write(at, about, text))
}

func (t *trace) addRenewal(at int64, id core.SessionID, text string) {
	l := t.write(at, "", text)
	if t.renewals != nil && at <= t.stopAt {
		kept := append(t.renewals[id], l)
		t.renewals[id] = kept[max(0, len(kept)-renewalLines):]
	}
}

func (t *trace) gained(at int64, token core.Token) {
	if t.leaders != nil && at <= t.stopAt {
		sessions := append(t.leaders[token.Scope], token.Session)
		t.leaders[token.Scope] = sessions[max(0, len(sessions)-2):]
	}
}

// involved returns the sessions that a violation concerns.
func (t *trace) involved(v check.Violation) []core.SessionID {
	return append(slices.Clone(t.leaders[v.Scope]), v.Session)
}

// explain returns the last events before a violation that concern it, with the last keepalives and acknowledgements
// of the sessions involved.
func (t *trace) explain(v check.Violation) string {
	var picked []line
	for _, l := range slices.Backward(t.events) {
		if l.at <= v.At && l.concerns(v) && len(picked) < explanationLines {
			picked = append(picked, l)
		}
	}
	for _, id := range t.involved(v) {
		picked = append(picked, t.renewals[id]...)
	}
	slices.SortFunc(picked, func(a, b line) int { return cmp.Compare(a.number, b.number) })
	var texts []string
	for _, l := range slices.Compact(picked) {
		texts = append(texts, l.String())
	}
	return strings.Join(texts, "\n")
}

func (l line) concerns(v check.Violation) bool {
	switch {
	case v.Scope == "" || l.about == v.Scope:
		return true
	case l.about == aboutRequests:
		return false
	}
	return !strings.Contains(l.about, "/") && l.about != core.GlobalControl
}

func (l line) String() string {
	text := l.text
	if strings.HasPrefix(l.about, "replica-") {
		text = l.about + " " + text
	}
	return fmt.Sprintf("  %12v  %s", time.Duration(l.at), text)
}

// Replay is what a run looks like in detail.
type Replay struct {
	// Violation is the violation that Explanation and Timeline focus on; nil: the run passed.
	Violation   *check.Violation
	Explanation string
	Timeline    Timeline
}

// Replay runs the seed of a report again, and describes it. It focuses on the report's last violation. If history is
// not nil, Replay writes a line to it for every event and message.
func (o *Options) Replay(r *Report, history io.Writer) Replay {
	var replay Replay
	v := check.Violation{At: never}
	if n := len(r.Violations); n > 0 {
		v = r.Violations[n-1]
		replay.Violation = &v
	}
	again := *o
	again.Seed = r.Seed
	if o.Log == LogDirect {
		return replayDirect(&again, r, replay.Violation, history)
	}
	w := newWorld(again)
	w.trace = &trace{out: history, stopAt: v.At, renewals: map[core.SessionID][]line{}, leaders: map[string][]core.SessionID{},
		leases: map[*member]tracedLease{}, leaseEnds: map[core.SessionID]time.Duration{},
		timeline: newTimelineRecorder(w, v.Scope, r.Simulated)}
	w.traceClocks()
	switch repeated := w.play(); {
	case repeated.Hash != r.Hash:
		replay.Explanation = "the seed ran differently the second time: the run is not deterministic"
		if replay.Violation != nil {
			replay.Explanation = v.String() + "\n" + replay.Explanation
		}
	case replay.Violation != nil:
		replay.Explanation = v.String() + "\n" + w.explainClocks(v.At, w.trace.involved(v)) + "\n" + w.trace.explain(v)
	}
	replay.Timeline = w.trace.timeline.result()
	return replay
}

// explain runs a failing seed again with a trace, and returns its last violation with the
// lines that led to it.
func explain(o Options) string {
	report := Run(o)
	if len(report.Violations) == 0 {
		return "no violation when run again: the run is not deterministic"
	}
	return o.Replay(&report, nil).Explanation
}
