package registry

import (
	"cmp"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func validateBeginRun(b *logpb.BeginRun) error {
	if b.PeriodNs != 0 {
		if err := core.CheckJobPeriod("period", time.Duration(b.PeriodNs)); err != nil {
			return err
		}
	}
	if b.OverdueAfterNs != 0 {
		if err := core.CheckJobPeriod("overdueAfter", time.Duration(b.OverdueAfterNs)); err != nil {
			return err
		}
	}
	if b.MaxRunNs < 0 {
		return core.Invalid("maxRunTime", "is %v, and must not be negative", time.Duration(b.MaxRunNs))
	}
	return cmp.Or(needSession(b.Session), core.ParseScopeID(b.Scope), core.CheckRunKey("key", b.Key), validatePeriod(b.Period))
}

func validatePeriod(p *logpb.Period) error {
	if p != nil && p.Schedule == "" {
		return core.Invalid("schedule", "is empty; name the series of periods, for example 24h")
	}
	return core.CheckText("schedule", p.GetSchedule(), core.MaxSchedule)
}

func validateAnnouncePeriod(a *logpb.AnnouncePeriod) error {
	if a.Period == nil {
		return core.Invalid("period", "is missing; only the key of a period can be announced")
	}
	return cmp.Or(core.ParseScopeID(a.Scope), core.CheckRunKey("key", a.Key), validatePeriod(a.Period))
}

func validateEditJob(e *logpb.EditJob) error {
	err := cmp.Or(core.ParseScopeID(e.Scope), validatePeriod(e.Period))
	if forgetsSchedule := e.Key == "" && e.Period != nil && !e.Complete; forgetsSchedule {
		return err
	}
	return cmp.Or(err, core.CheckRunKey("key", e.Key))
}

func validateOutcomes(finished []*logpb.RunOutcome) error {
	if len(finished) > core.MaxResigns {
		return core.Invalid("finished", "has %d entries, at most %d are allowed", len(finished), core.MaxResigns)
	}
	for _, o := range finished {
		if o.Succeeded && o.Unstarted {
			return core.Invalid("finished", "the run of scope %q has both succeeded and unstarted; set only one", o.Scope)
		}
		if o.Succeeded && o.Error != "" {
			return core.Invalid("finished", "the run of scope %q has both succeeded and error; set only one", o.Scope)
		}
		if err := cmp.Or(core.ParseScopeID(o.Scope), core.CheckText("error", o.Error, core.MaxRunError)); err != nil {
			return err
		}
	}
	return nil
}
