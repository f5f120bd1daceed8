package placement

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Rule 2, continued. A shard prefers its former owner, which may still have its state.

// standInFor is how long, beyond its TTL, another process must lead a shard before it replaces the former owner. When all
// processes fail or stop together, the last of them inherits every shard for up to a TTL.
const standInFor = 10 * time.Second

// BecomesOwner reports whether a process has led a shard for long enough to replace its former owner.
func (p *Process) BecomesOwner(led time.Duration) bool { return led >= standInFor+p.TTL }

// Regains reports whether the worker gets the shard back whatever its load, because it has lost it only to an outage.
func (w *Worker) Regains() bool { return w.Owner && w.justResumed() || w.WaitedInQueue }

// justResumed reports whether the process is just back from an outage. Loads say nothing then, because the others have not got
// their shards back yet.
func (p *Process) justResumed() bool { return p.Resumed && p.Age < core.ColdStart }

// Lapse describes a shard that its leader has released because a renewal was late.
type Lapse struct {
	Repeated     bool          // the shard had returned to this leader after an earlier lapse
	SinceFirst   time.Duration // since that lapse
	Open         bool
	Moving       bool // it was being handed over
	Unresponsive int  // candidates that the pool leaves out
}

// AfterLapse reports whether the shard returns to its leader whatever the loads, and whether its load counts as failed.
func (p *Pool) AfterLapse(l Lapse) (returns, failed bool) {
	blamed := l.Repeated && p.blamesLapse(l)
	return !l.Moving && !blamed, blamed && !l.Open
}

// blamesLapse reports whether the second late renewal in a row is the fault of the shard's leader.
// If over a third of the workers are unresponsive, or have lapsed since a minute before the first, the fault is the cluster's.
func (p *Pool) blamesLapse(l Lapse) bool {
	if l.Open && l.SinceFirst >= forgivenAfter {
		return false
	}
	n := p.Workers.Len()
	left := (n+l.Unresponsive+2)/3 - l.Unresponsive
	for i := 0; i < n && left >= 0; i++ {
		w := p.Workers.At(i)
		lapsed := w.SinceLapse-forgivenAfter < l.SinceFirst
		lostSession := w.Resumed && w.Age-forgivenAfter < l.SinceFirst
		if lapsed || lostSession {
			left--
		}
	}
	return left >= 0
}
