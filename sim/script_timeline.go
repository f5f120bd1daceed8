package sim

import (
	"fmt"
	"slices"
	"time"
)

const (
	// maxIncidentLines is how many lines a timeline may have before it leaves elections out.
	maxIncidentLines = 1000
	// sameMoment is how close the elections in one line are.
	sameMoment = 100 * ms
)

// incident is the timeline of a script: its steps, who led, and the gaps.
type incident struct {
	w       *World
	lines   []*incidentLine
	omitted int // elections
	closed  bool
}

// incidentLine has a text, or else scopes that changed their leader in the same way.
type incidentLine struct {
	at     int64
	text   string
	change succession
	scopes []string
	gap    time.Duration // the longest
}

type succession struct {
	from, to *member // from is nil for a scope's first leader
	failover bool
}

func (t *incident) note(text string) {
	if !t.closed {
		t.w.tracef("", "script: %s", text)
		t.lines = append(t.lines, &incidentLine{at: t.w.Now, text: text})
	}
}

// gained adds an election. former is nil if the scope has had no leader.
func (t *incident) gained(m *member, scope string, former *leaderTerm) {
	now, change, gap := t.w.Now, succession{to: m}, time.Duration(0)
	if former != nil {
		change.from, change.failover = former.member, former.failedAt != never
		gap = time.Duration(now - min(former.failedAt, former.releasedAt, now))
	}
	for _, l := range slices.Backward(t.lines) {
		if l.text != "" || l.at < now-int64(sameMoment) {
			break
		}
		if l.change == change {
			l.scopes, l.gap = append(l.scopes, scope), max(l.gap, gap)
			return
		}
	}
	if len(t.lines) >= maxIncidentLines {
		t.omitted++
		return
	}
	t.lines = append(t.lines, &incidentLine{at: now, change: change, scopes: []string{scope}, gap: gap})
}

// close ends the timeline with the gaps that are still open.
func (t *incident) close() {
	var unled []string
	for i := range t.w.scenario.Scopes {
		if scope := t.w.scenario.scopeName(i); !t.w.led(scope) {
			unled = append(unled, scope)
		}
	}
	if t.omitted > 0 {
		t.note(fmt.Sprintf("%d more elections are left out; --trace shows them", t.omitted))
	}
	if len(unled) > 0 {
		t.note("end: still no leader for " + firstFew(unled))
	} else {
		t.note("end: every scope has a leader")
	}
	t.closed = true
}

func (l *incidentLine) String() string {
	text := l.text
	if c := l.change; text == "" {
		text = fmt.Sprintf("  %s leads %s", c.to.member, firstFew(l.scopes))
		if c.from != nil {
			kind := map[bool]string{true: "failover", false: "handover"}[c.failover]
			text += fmt.Sprintf(" after a gap of %v (%s from %s)", l.gap.Round(ms), kind, c.from.member)
		}
	}
	return fmt.Sprintf("%8.3fs  %s", time.Duration(l.at).Seconds(), text)
}

// incidentLines returns the timeline of a run with a script, or nil.
func (w *World) incidentLines() (lines []string) {
	if r, scripted := w.driver.(*scriptRun); scripted {
		for _, l := range r.timeline.lines {
			lines = append(lines, l.String())
		}
	}
	return lines
}
