package registry

import (
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// editJob completes or forgets a key for an operator, or forgets a schedule.
func (g *Registry) editJob(c *logpb.EditJob) *core.Error {
	found := without(g.jobs.get(c.Scope).GetKeys(), func(k *logpb.JobKey) bool {
		return c.Key != "" && k.Key != c.Key || c.Period != nil && k.Period.GetSchedule() != c.Period.Schedule
	})
	if schedules := (JobHistory{job: &logpb.Job{Keys: found}}).schedules(); len(schedules) > 1 {
		return core.Refuse(core.CodeConflict, "job %q has the key %q in the schedules %s; name one of them",
			c.Scope, c.Key, strings.Join(schedules, " and "))
	}
	edit := g.forgetKeys
	if c.Complete {
		edit = g.completeKey
	}
	if err := edit(c, found); err != nil {
		return err
	}
	if sc := g.scopes[c.Scope]; sc != nil && sc.Abandoned { // the operator has dealt with the run that was interrupted
		g.edit(sc)
		sc.Abandoned = false
		g.demand.update(sc)
	}
	return nil
}

// completeKey marks the keys that the command names, or adds a named key if there are none. A run of the key goes on.
func (g *Registry) completeKey(c *logpb.EditJob, found []*logpb.JobKey) *core.Error {
	if len(found) == 0 && c.Period != nil { // only callers know which periods a schedule has
		return core.Refuse(core.CodeNotFound, "job %q does not know %s; leave the schedule out to mark that key for all schedules", c.Scope, editedKeys(c))
	}
	if len(found) == 0 {
		found = []*logpb.JobKey{{Key: c.Key}}
	}
	for _, k := range found {
		job, err := g.admitKey(c.Scope, k.Period)
		if err != nil {
			return err
		}
		k = shallowClone(k)
		k.Result = logpb.Run_RESULT_SUCCEEDED
		g.putKey(job, k)
	}
	g.recordJob(c.Scope, core.ReasonKeyCompleted, editedKeys(c))
	return nil
}

// forgetKeys also removes the key as a named one, because that would count for every schedule.
func (g *Registry) forgetKeys(c *logpb.EditJob, found []*logpb.JobKey) *core.Error {
	old := g.jobs.get(c.Scope)
	if old == nil {
		return core.Refuse(core.CodeNotFound, "scope %q has no job history", c.Scope)
	}
	forgets := func(k *logpb.JobKey) bool { return slices.Contains(found, k) || k.Key == c.Key && k.Period == nil }
	if running(old) && slices.ContainsFunc(old.Keys, func(k *logpb.JobKey) bool { return forgets(k) && ofLastRun(old, k) }) {
		return core.Refuse(core.CodeConflict, "the key %q of job %q is running; wait for its result, or evict its leader", old.LastRun.Key, c.Scope)
	}
	job := shallowClone(old)
	job.Keys, job.Completed = without(old.Keys, forgets), without(old.Completed, func(key string) bool { return key == c.Key })
	if len(job.Keys) == len(old.Keys) && len(job.Completed) == len(old.Completed) {
		return core.Refuse(core.CodeNotFound, "job %q does not remember %s", c.Scope, editedKeys(c))
	}
	g.jobs.put(job)
	g.recordJob(c.Scope, core.ReasonKeyForgotten, editedKeys(c))
	return nil
}

// editedKeys names the keys of an edit for people.
func editedKeys(c *logpb.EditJob) string {
	switch {
	case c.Period == nil:
		return c.Key
	case c.Key == "":
		return "schedule " + c.Period.Schedule
	}
	return c.Key + " of schedule " + c.Period.Schedule
}

func (g *Registry) recordJob(scope, reason, keys string) {
	g.keep(&core.Record{Kind: uint32(core.EventJobChanged), Scope: scope, Reason: reason, Subject: keys})
}
