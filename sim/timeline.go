package sim

import (
	"fmt"
	"slices"
	"time"
)

// Timeline shows what each process did during a run.
type Timeline struct {
	End   time.Duration
	Lanes []Lane // the replicas, the members, and one lane for each kind of injected fault
}

// Lane holds the spans of one process or kind of fault.
type Lane struct {
	Name  string
	Spans []Span
}

// Span is a period in one state.
type Span struct {
	Kind     SpanKind
	Label    string
	From, To time.Duration
}

// SpanKind says what a Span shows.
type SpanKind string

// The kinds of spans.
const (
	SpanFault     SpanKind = "fault"     // a fault affects the process
	SpanRegistrar SpanKind = "registrar" // the replica leads the log
	SpanLease     SpanKind = "lease"     // the member holds a valid lease on at least one scope
	SpanScope     SpanKind = "scope"     // the member holds a valid lease on the scope of the violation
)

// timelineSamples is how often a recorder reads the state of all processes during a run, at most.
const timelineSamples = 20_000

// timelineRecorder builds a Timeline by reading the world at regular intervals. It changes nothing in the run.
type timelineRecorder struct {
	w     *World
	scope string
	lanes []Lane
	open  map[openSpan]int // index in the lane's spans
}

type openSpan struct {
	lane int
	kind SpanKind
}

func newTimelineRecorder(w *World, scope string, length time.Duration) *timelineRecorder {
	t := &timelineRecorder{w: w, scope: scope, open: map[openSpan]int{}}
	for _, r := range w.replicas {
		t.lanes = append(t.lanes, Lane{Name: r.Name})
	}
	for _, m := range w.members {
		t.lanes = append(t.lanes, Lane{Name: m.host()})
	}
	every := max(ms, length/timelineSamples)
	var tick func()
	tick = func() {
		t.sample()
		w.After(every, tick)
	}
	w.After(every, tick)
	return t
}

func (t *timelineRecorder) sample() {
	w := t.w
	for i, r := range w.replicas {
		t.set(i, SpanFault, t.faultOf(&r.process, r.at, r.slow, !r.idle))
		label := ""
		if r.Up && r.status.IsRegistrar {
			label = fmt.Sprint("term ", r.status.RaftTerm)
		}
		t.set(i, SpanRegistrar, label)
	}
	for i, m := range w.members {
		lane := len(w.replicas) + i
		t.set(lane, SpanFault, t.faultOf(&m.process, m.at, m.slow, m.Incarnation > 0))
		session, fence := "", ""
		if m.Up && m.core != nil && m.core.Leads(m.now()) {
			session = fmt.Sprint("session ", m.core.Session())
		}
		if token, ok := m.believes(t.scope); ok {
			fence = fmt.Sprint("fence ", token.Fence)
		}
		t.set(lane, SpanLease, session)
		t.set(lane, SpanScope, fence)
	}
}

// faultOf describes the worst fault that affects a process; empty: none does.
func (t *timelineRecorder) faultOf(p *process, at endpoint, slow int, started bool) string {
	switch {
	case !started:
		return ""
	case !p.Up:
		return "down"
	case p.Paused:
		return "paused"
	case slow > 0:
		return "slow"
	}
	cut, others := 0, 0
	for _, r := range t.w.replicas {
		if r.at != at {
			others++
		}
		if !t.w.network.Open(at, r.at) {
			cut++
		}
	}
	switch cut {
	case 0:
		return ""
	case others:
		return "cut off"
	}
	return "partly cut off"
}

// set extends the open span of a kind to the present, and starts another if the label has changed.
func (t *timelineRecorder) set(lane int, kind SpanKind, label string) {
	key, now, spans := openSpan{lane, kind}, time.Duration(t.w.Now), &t.lanes[lane].Spans
	if i, open := t.open[key]; open {
		if (*spans)[i].Label == label {
			(*spans)[i].To = now
			return
		}
		delete(t.open, key)
	}
	if label != "" {
		t.open[key] = len(*spans)
		*spans = append(*spans, Span{kind, label, now, now})
	}
}

// injected adds a fault to the lane of its kind.
func (t *timelineRecorder) injected(fault string, d time.Duration) {
	i := slices.IndexFunc(t.lanes, func(l Lane) bool { return l.Name == fault })
	if i < 0 {
		i, t.lanes = len(t.lanes), append(t.lanes, Lane{Name: fault})
	}
	now := time.Duration(t.w.Now)
	t.lanes[i].Spans = append(t.lanes[i].Spans, Span{Kind: SpanFault, From: now, To: now + d})
}

func (t *timelineRecorder) result() Timeline {
	return Timeline{End: time.Duration(t.w.Now), Lanes: t.lanes}
}
