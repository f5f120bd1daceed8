package bulk

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

const (
	// period is how long the work of callers is added up. A report covers the current period and the previous one.
	period = 30 * time.Second
	// maxCallers limits the callers that one period counts.
	maxCallers = 16_384
	// busiest is how many callers a report names.
	busiest = 5
)

// Stats describes the load of a [Queue].
type Stats struct {
	Classes []ClassStats
	// Callers have held seats for the longest time in the last 30 to 60 seconds. There are at most five, the busiest first.
	Callers []CallerStats
}

// ClassStats describes one class of work.
type ClassStats struct {
	Class   Class
	Waiting int           // calls and streams
	Busy    time.Duration // how long seats have been held in total
	Dropped uint64        // calls that were refused, or abandoned while they waited
}

// CallerStats describes the recent work for one caller.
type CallerStats struct {
	Name string
	// Seats is how many seats the caller has held on average. On a node that is not short of CPU time, that is the number of cores.
	Seats float64
}

// usage adds up the time of each caller.
type usage struct {
	began             time.Time // of the current period
	current, previous map[string]time.Duration
}

func (u *usage) rotate(now time.Time) {
	switch age := now.Sub(u.began); {
	case age >= 2*period:
		*u = usage{began: now, current: map[string]time.Duration{}}
	case age >= period:
		*u = usage{began: u.began.Add(period), current: map[string]time.Duration{}, previous: u.current}
	}
}

func (u *usage) add(now time.Time, caller string, cost time.Duration) {
	if u.rotate(now); len(u.current) < maxCallers || u.current[caller] > 0 {
		u.current[caller] += cost
	}
}

// Stats returns the current figures.
func (q *Queue) Stats() (s Stats) {
	q.mu.Lock()
	now := time.Now()
	for class := range classes {
		l := &q.lanes[class]
		s.Classes = append(s.Classes, ClassStats{Class: class, Waiting: l.waiting, Busy: l.busy, Dropped: l.dropped})
	}
	q.usage.rotate(now)
	used, previous, span := maps.Clone(q.usage.current), q.usage.previous, period+now.Sub(q.usage.began)
	q.mu.Unlock()

	for name, d := range previous {
		used[name] += d
	}
	for name, d := range used {
		s.Callers = append(s.Callers, CallerStats{name, d.Seconds() / span.Seconds()})
	}
	slices.SortFunc(s.Callers, func(a, b CallerStats) int { return cmp.Or(cmp.Compare(b.Seats, a.Seats), cmp.Compare(a.Name, b.Name)) })
	s.Callers = s.Callers[:min(len(s.Callers), busiest)]
	return s
}
