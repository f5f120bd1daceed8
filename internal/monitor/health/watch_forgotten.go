package health

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// This file finds the jobs whose recent keys the registry has forgotten to make room. The record of that names the job, but
// does not say how old the keys were. The watch therefore keeps the jobs of its previous look.

const (
	// recentKey is the age up to which callers are likely to ask for a key again.
	recentKey = 7 * 24 * time.Hour
	// maxLosses is how many jobs with forgotten keys a watch remembers, and namedLosses how many have their own finding.
	maxLosses, namedLosses = 1000, 20
)

// forgotten has the recent losses of keys. It has its own lock, because judging a flood of them takes too long to hold up the node.
type forgotten struct {
	mu     sync.Mutex
	losses map[string]loss // by scope; "" stands for jobs whose names are not known
}

// loss says when a job has lost recent keys.
type loss struct {
	first, last time.Time
	certain     bool // otherwise the stored data does not show that the keys were old
}

func (l loss) over() bool { return time.Since(l.last) >= JobKeysForgotten.Lingers() }

// judgeForgotten judges the evidence that the looks have collected. Do not call it while you hold the registry.
func (w *Watch) judgeForgotten() {
	f := &w.forgotten
	f.mu.Lock()
	defer f.mu.Unlock()
	w.mu.Lock()
	pending := w.jobs.pending
	w.jobs.pending = nil
	w.mu.Unlock()
	maps.DeleteFunc(f.losses, func(_ string, l loss) bool { return l.over() })
	for _, e := range pending {
		if recorded := f.noteRecorded(e); e.gap {
			f.noteUnrecorded(e, recorded)
		}
	}
}

func forgetsKeys(r *core.Record) bool {
	return core.EventKind(r.Kind) == core.EventJobChanged && (r.Reason == core.ReasonHistoryShortened || r.Reason == core.ReasonHistoryForgotten)
}

// noteRecorded notes the losses that have a record. It returns the scopes of all such records, with "" for any whole history.
func (f *forgotten) noteRecorded(e *evidence) map[string]bool {
	recorded := map[string]bool{}
	for _, r := range e.records {
		if forgetsKeys(r) {
			recorded[r.Scope] = true
			recorded[""] = recorded[""] || r.Reason == core.ReasonHistoryForgotten
		}
	}
	if len(recorded) == 0 {
		return recorded
	}
	keys, jobs := e.keysBefore(recorded), jobsOf(e.jobs, recorded)
	for _, r := range e.records {
		if r.Scope == "" || !recorded[r.Scope] {
			continue
		}
		if !forgetsKeys(r) {
			keys[r.Scope] = keysAfter(keys[r.Scope], r)
			continue
		}
		horizon, lost := e.horizon, keys[r.Scope]
		if r.Reason == core.ReasonHistoryShortened {
			horizon, lost = jobs[r.Scope].GetHorizon(), keysUpTo(lost, r)
		} else {
			delete(keys, r.Scope)
		}
		switch at := time.Unix(0, r.WallNs); {
		case r.Subject == "": // the history had no keys
		case slices.ContainsFunc(lost, func(k *logpb.JobKey) bool { return mayRunAgain(k, at) }):
			f.note(r.Scope, at, true)
		case len(lost) == 0 && min(horizon, e.records[0].Revision) > e.revisionBefore(recentKey): // its runs precede the records
			f.note(r.Scope, at, false)
		}
	}
	return recorded
}

// noteUnrecorded notes the losses whose records the history has dropped. A key that was written in the last day must have been
// forgotten in the last day, and before the oldest record that is left.
func (f *forgotten) noteUnrecorded(e *evidence, recorded map[string]bool) {
	if len(e.records) == 0 || e.records[0].Seq <= 1 {
		return
	}
	note := func(scope string, horizon uint64) {
		if !recorded[scope] && horizon > 0 && horizon > e.revisionBefore(JobKeysForgotten.Lingers()) {
			f.note(scope, time.Unix(0, e.records[0].WallNs), false)
		}
	}
	note("", e.horizon)
	for _, job := range e.jobs {
		if job.Forgotten > 0 {
			note(job.Scope, job.Horizon)
		}
	}
}

// note remembers a loss at a time on the wall clock of its writer.
func (f *forgotten) note(scope string, wall time.Time, certain bool) {
	at := time.Now().Add(-max(0, time.Since(wall)))
	l := loss{first: at, last: at, certain: certain}
	if l.over() {
		return
	}
	if f.losses == nil {
		f.losses = map[string]loss{}
	}
	if _, known := f.losses[scope]; !known && len(f.losses) >= maxLosses {
		scope = ""
	}
	if had, known := f.losses[scope]; known && !had.over() {
		l.first, l.certain = had.first, certain || had.certain
		if had.last.After(at) {
			l.last = had.last
		}
	}
	f.losses[scope] = l
}

func (f *forgotten) findings(limit int) (found []*controlpb.Finding) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for scope, l := range f.losses {
		if scope != "" {
			found = append(found, l.finding(scope))
		}
	}
	limit = min(limit, namedLosses)
	if l, has := f.losses[""]; has && len(found) <= limit {
		return append(worstOf(found, limit), l.finding(""))
	}
	return worstOf(found, limit)
}

func (l loss) finding(scope string) *controlpb.Finding {
	keys := "that may be less than a week old"
	if l.certain {
		keys = "of the last week"
	}
	f := JobKeysForgotten.finding(scope, "in the last day, the registry ran out of room and forgot job keys "+keys+", which can now run again",
		"make sure that no caller repeats them; retire the scopes of finished jobs, and give recurring work a period instead of named keys; see "+
			Runbook+"#"+string(JobKeysForgotten))
	f.Age = durationpb.New(time.Since(l.first))
	return f
}

// mayRunAgain reports whether a key was recent and had run when it was forgotten, and callers can still ask for it.
func mayRunAgain(k *logpb.JobKey, at time.Time) bool {
	if at.Sub(time.Unix(k.WallS, 0)) > recentKey || k.Attempts == 0 && k.Result != logpb.Run_RESULT_SUCCEEDED {
		return false
	}
	length := cmp.Or(time.Duration(k.PeriodNs), lengthOf(k.Period.GetSchedule()))
	return k.Period == nil || length == 0 || at.Before(time.Unix(k.Period.StartS, 0).Add(length))
}
