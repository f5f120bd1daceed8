package health

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/internal/monitor/summary"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// failingOutages reports the scopes whose leaders fail to serve them. These troubles last while the next leader tries.
func (a Advisor) failingOutages(status *controlpb.ReadStatusResponse, now time.Time) (all []outage) {
	for _, s := range status.GetSets() {
		if f := s.GetFailing(); len(f.GetExamples()) > 0 {
			all = append(all, a.failingOutage(ShardsNotServed, []string{s.GetName()}, setSubject(s, f.GetCount(), "is", "are"), f, now))
		}
	}
	if f := status.GetOtherFailing(); len(f.GetExamples()) == 1 {
		all = append(all, a.failingOutage(ScopeNotServed, f.GetExamples(), f.GetExamples()[0]+" is", f, now))
	} else if len(f.GetExamples()) > 1 {
		all = append(all, a.failingOutage(ScopeNotServed, f.GetExamples(), firstOf(int(f.GetCount()), "scopes", f.GetExamples())+" are", f, now))
	}
	return all
}

func (a Advisor) failingOutage(code Code, subjects []string, scopesAre string, f *controlpb.FailingScopes, now time.Time) outage {
	what := scopesAre + " not served, because the leaders fail"
	if f.GetAttempts() > 0 { // protocols before 10 record neither the attempts nor the beginning
		what += "; the outage began " + a.whenBegan(code, subjects, f.GetSince().AsTime(), now)
	}
	if f.GetAttempts() > 1 && !a.ForPrograms {
		what += fmt.Sprintf(", and %s attempts in a row have failed", number(f.GetAttempts()))
	}
	todo := "read the leaders' logs, and repair the cause or roll them back; " +
		a.command("mesh", "leaders", "explain", "--scope", f.GetExamples()[0]) + " names the latest leader; a crash loop ends when a leader lasts a minute"
	t := code.trouble(what, todo, subjects...)
	if code == ScopeNotServed && int(f.GetCount()) > len(subjects) {
		t = t.standsForMore(summary.Failing)
	}
	return outage{t, int(f.GetCount())}
}

// whenBegan says when an outage began. Programs get the stored time, which stays the same while the outage lasts.
func (a Advisor) whenBegan(code Code, subjects []string, stored, now time.Time) string {
	if a.ForPrograms {
		return a.when(stored, now)
	}
	return a.when(a.found.began(code, subjects, stored, now), now)
}
