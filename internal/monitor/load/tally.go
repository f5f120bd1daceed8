package load

import (
	"slices"
	"time"
)

// Outcome is how the wait of a renewal has ended.
type Outcome int

// These are the values of [Outcome].
const (
	Timely     Outcome = iota
	Late               // acknowledged after a quarter of the TTL or more
	Unanswered         // not acknowledged within the TTL, or before its member gave up
	outcomes           // their number
)

// String returns the name of the outcome in metrics.
func (o Outcome) String() string { return [outcomes]string{"timely", "late", "unanswered"}[o] }

// Buckets are the upper bounds of [Totals.Waits], in seconds.
var Buckets = [...]float64{.01, .025, .05, .1, .15, .25, .5, 1, 2, 5}

const (
	recentSeconds = 60
	// Leases are at risk if one renewal in riskShare was late in riskSeconds of the last riskWindow seconds. A single stall or
	// change of the registrar is over sooner.
	riskShare, riskSeconds, riskWindow = 10, 5, 10
)

// Totals counts the renewals since the node started.
type Totals struct {
	Outcomes [outcomes]uint64
	Waits    [len(Buckets) + 1]uint64 // not cumulative; the last has no bound
	Seconds  float64                  // the sum of all waits
}

// Recent describes the renewals of the last minute.
type Recent struct {
	Count, Late   uint64 // Late includes the unanswered ones
	Mean, Longest time.Duration
	AtRisk        bool // renewals keep being late
}

type tally struct {
	began   time.Time
	totals  Totals
	seconds [recentSeconds]second
}

// second holds the renewals whose wait ended in one second.
type second struct {
	at                 int64 // counted from tally.began
	count, late, risky uint64
	sum, longest       time.Duration
}

func (t *tally) secondOf(now time.Time) int64 { return int64(now.Sub(t.began) / time.Second) }

func (t *tally) add(now time.Time, wait time.Duration, outcome Outcome, risky bool) {
	bucket, _ := slices.BinarySearch(Buckets[:], wait.Seconds())
	t.totals.Waits[bucket]++
	t.totals.Outcomes[outcome]++
	t.totals.Seconds += wait.Seconds()

	at := t.secondOf(now)
	s := &t.seconds[at%recentSeconds]
	if s.at != at {
		*s = second{at: at}
	}
	s.count, s.sum, s.longest = s.count+1, s.sum+wait, max(s.longest, wait)
	if outcome != Timely {
		s.late++
	}
	if risky {
		s.risky++
	}
}

func (t *tally) recent(now time.Time) (r Recent) {
	var sum time.Duration
	bad := 0
	for _, s := range &t.seconds {
		age := t.secondOf(now) - s.at
		if age >= recentSeconds || s.count == 0 {
			continue
		}
		r.Count, r.Late, r.Longest, sum = r.Count+s.count, r.Late+s.late, max(r.Longest, s.longest), sum+s.sum
		if age < riskWindow && s.risky*riskShare >= s.count {
			bad++
		}
	}
	r.Mean, r.AtRisk = sum/time.Duration(max(r.Count, 1)), bad >= riskSeconds
	return r
}
