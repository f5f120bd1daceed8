package health

import (
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// This file works out which keys a job had before the registry forgot them, and how old they were.

// jobTrail remembers the jobs of the previous look, and collects the evidence of forgotten keys.
type jobTrail struct {
	jobs          []*logpb.Job
	revision, seq uint64 // seq is that of the last record
	looked        bool
	pending       []*evidence
}

// follow copies only lists of pointers, because the caller holds the registry.
func (t *jobTrail) follow(g *registry.Registry) {
	if t.looked && t.revision == g.Revision() {
		return
	}
	head, _ := g.History().Head()
	records, kept := g.History().AfterSeq(t.seq, core.MaxHistory)
	e := &evidence{before: t.jobs, jobs: slices.Clone(g.State().Jobs), horizon: g.State().JobHorizon, gap: !kept || !t.looked || t.seq > head}
	if e.gap {
		e.before, records = nil, g.History().Records()
	}
	if e.gap || slices.ContainsFunc(records, forgetsKeys) {
		e.records = slices.Clone(records)
		t.pending = append(t.pending, e)
	}
	t.jobs, t.revision, t.seq, t.looked = e.jobs, g.Revision(), head, true
}

// evidence is what one look knows about forgotten keys.
type evidence struct {
	gap          bool           // there was no previous look, or records since then are missing
	before, jobs []*logpb.Job   // at the previous look, unless there is a gap, and now
	records      []*core.Record // since that look, or all that are kept
	horizon      uint64         // the revision of the newest key of all histories that were forgotten

	revisions map[time.Duration]uint64 // the results of revisionBefore
}

func jobsOf(all []*logpb.Job, scopes map[string]bool) map[string]*logpb.Job {
	jobs := map[string]*logpb.Job{}
	for _, job := range all {
		if scopes[job.Scope] {
			jobs[job.Scope] = job
		}
	}
	return jobs
}

// keysBefore returns a copy of the keys that some jobs had at the previous look.
func (e *evidence) keysBefore(scopes map[string]bool) map[string][]*logpb.JobKey {
	keys := map[string][]*logpb.JobKey{}
	for scope, job := range jobsOf(e.before, scopes) {
		keys[scope] = slices.Clone(job.Keys)
	}
	return keys
}

// keysAfter updates the keys of a job with a record of its scope. A key that has changed may then appear twice.
func keysAfter(keys []*logpb.JobKey, r *core.Record) []*logpb.JobKey {
	if kind := core.EventKind(r.Kind); !kind.EndsLeadership() && kind != core.EventJobChanged {
		return keys
	}
	k := &logpb.JobKey{Revision: r.Revision, WallS: r.WallNs / int64(time.Second), Attempts: 1}
	switch run := core.DetailsOf(r).Run; {
	case run.Result != "":
		k.Key = run.Key
		if start, err := time.Parse(time.RFC3339Nano, run.Key); err == nil && run.Schedule != "" {
			k.Period = &logpb.Period{Schedule: run.Schedule, StartS: start.Unix()}
		}
		return append(keys, k)
	case r.Reason == core.ReasonKeyCompleted && !strings.Contains(r.Subject, " of schedule "): // a period has no new start
		k.Key = r.Subject
		return append(keys, k)
	case r.Reason == core.ReasonKeyForgotten:
		return slices.DeleteFunc(keys, func(k *logpb.JobKey) bool {
			schedule := "schedule " + k.Period.GetSchedule()
			return r.Subject == k.Key || r.Subject == schedule || r.Subject == k.Key+" of "+schedule
		})
	}
	return keys
}

// keysUpTo returns the keys that the shortening of a history has removed, or nil if the newest of them is not among keys.
// The record names that key. Periods that had begun when they were recorded are never removed in this way.
func keysUpTo(keys []*logpb.JobKey, r *core.Record) []*logpb.JobKey {
	_, newest, _ := strings.Cut(r.Subject, " keys up to ")
	for i, k := range slices.Backward(keys) {
		if k.Key == newest || k.Key == r.Subject {
			return slices.DeleteFunc(slices.Clone(keys[:i+1]), func(k *logpb.JobKey) bool {
				return k.Period != nil && k.Period.StartS <= k.WallS+int64(time.Minute/time.Second)
			})
		}
	}
	return nil
}

// lengthOf returns how long a period of a schedule usually lasts, or 0 if its name does not say.
func lengthOf(schedule string) time.Duration {
	const day = 24 * time.Hour
	name, _, _ := strings.Cut(schedule, " ")
	for suffix, unit := range map[string]time.Duration{"w": 7 * day, "mo": 31 * day} {
		if count, has := strings.CutSuffix(name, suffix); has {
			n, _ := strconv.ParseUint(count, 10, 11) // 0 if it is no number, and small enough not to overflow
			return time.Duration(n) * unit
		}
	}
	length, _ := time.ParseDuration(name) // 0 after an error
	return length
}

// revisionBefore returns the highest revision that a stored key or record shows to be older than age.
func (e *evidence) revisionBefore(age time.Duration) uint64 {
	revision, known := e.revisions[age]
	if known {
		return revision
	}
	then := time.Now().Add(-age)
	for _, job := range e.jobs {
		for _, k := range job.Keys {
			if k.WallS < then.Unix() {
				revision = max(revision, k.Revision)
			}
		}
	}
	for _, r := range e.records {
		if r.WallNs < then.UnixNano() {
			revision = max(revision, r.Revision)
		}
	}
	if e.revisions == nil {
		e.revisions = map[time.Duration]uint64{}
	}
	e.revisions[age] = revision
	return revision
}
