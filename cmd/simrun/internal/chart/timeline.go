package chart

import (
	"fmt"
	"strings"
	"time"

	"github.com/omnirelay/leadership/sim"
)

// Run is the content of the page that shows one run.
type Run struct {
	Seed     uint64
	Scenario string
	Passed   bool
	Reason   string
	*sim.Replay
}

const (
	// closeUp is how much time before a violation the first timeline shows.
	closeUp    = 5 * time.Second
	laneHeight = 34
	axisHeight = 24
	// charWidth is about the width of one character in a bar's label.
	charWidth = 6.2
)

// timeline is one drawing of a period of a run.
type timeline struct {
	Heading   string
	Height    int
	Ticks     []mark
	Lanes     []box
	Boxes     []box
	Violation *mark
}

// RunPage draws the whole run and, if it has a violation, the seconds before that.
func RunPage(r *Run) ([]byte, error) {
	page := struct {
		*Run
		Timelines []timeline
	}{Run: r}
	if v := r.Violation; v != nil && time.Duration(v.At) > closeUp {
		at := time.Duration(v.At)
		page.Timelines = append(page.Timelines, r.draw(fmt.Sprintf("The last %v before the violation", closeUp), at-closeUp, at))
	}
	page.Timelines = append(page.Timelines, r.draw("The whole run", 0, max(r.Timeline.End, time.Millisecond)))
	return render("run.html", page)
}

func (r *Run) draw(heading string, from, to time.Duration) timeline {
	a := axis{from: from, to: to + (to-from)/25, left: 150, width: 930}
	t := timeline{Heading: heading, Ticks: a.ticks(), Height: axisHeight}
	if v := r.Violation; v != nil {
		t.Violation = &mark{a.x(time.Duration(v.At)), string(v.Property)}
		t.Height += 16
	}
	for _, lane := range r.Timeline.Lanes {
		var faults, bars []box
		for _, s := range lane.Spans {
			if s.To < from || s.From > to {
				continue
			}
			s.To = min(s.To, to)
			if b := boxOf(a, s, float64(t.Height)); s.Kind == sim.SpanFault {
				faults = append(faults, b)
			} else {
				bars = append(bars, b)
			}
		}
		t.Lanes = append(t.Lanes, box{Y: float64(t.Height), Label: lane.Name})
		t.Boxes = append(append(t.Boxes, faults...), bars...)
		t.Height += laneHeight
	}
	return t
}

// boxOf places a span in a lane: a fault fills the lane, and bars lie below its label.
func boxOf(a axis, s sim.Span, top float64) box {
	b := box{X: a.x(s.From), Y: top + 13, Width: tenths(max(a.x(s.To)-a.x(s.From), 3)), Height: 13, Class: string(s.Kind),
		Title: strings.TrimSpace(fmt.Sprintf("%s %v to %v", s.Label, s.From.Round(time.Millisecond), s.To.Round(time.Millisecond)))}
	switch s.Kind {
	case sim.SpanFault:
		b.Y, b.Height = top+1, laneHeight-2
	case sim.SpanLease:
		b.Y, b.Height = top+27, 4
		return b
	case sim.SpanRegistrar, sim.SpanScope:
	}
	if float64(len(s.Label))*charWidth+6 < b.Width {
		b.Label = s.Label
	}
	return b
}
