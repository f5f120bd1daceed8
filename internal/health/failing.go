package health

import (
	"fmt"
	"time"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// failingOutages reports the scopes whose leaders fail to serve them. These troubles last while the next leader tries.
func (a Advisor) failingOutages(status *controlpb.ReadStatusResponse, now time.Time) (all []outage) {
	for _, s := range status.GetSets() {
		if f := s.GetFailing(); len(f.GetExamples()) > 0 {
			all = append(all, a.failingOutage(setSubject(s, f.GetCount(), "is", "are"), f, now))
		}
	}
	if f := status.GetOtherFailing(); len(f.GetExamples()) == 1 {
		all = append(all, a.failingOutage(f.GetExamples()[0]+" is", f, now))
	} else if len(f.GetExamples()) > 1 {
		all = append(all, a.failingOutage(firstOf(int(f.GetCount()), "scopes", f.GetExamples())+" are", f, now))
	}
	return all
}

func (a Advisor) failingOutage(scopesAre string, f *controlpb.FailingScopes, now time.Time) outage {
	what := scopesAre + " not served, because the leaders fail"
	if f.GetAttempts() > 0 { // protocols before 10 record neither the attempts nor the beginning
		what += "; the outage began " + a.when(f.GetSince().AsTime(), now)
	}
	if f.GetAttempts() > 1 && !a.ForPrograms {
		what += fmt.Sprintf(", and %s attempts in a row have failed", number(f.GetAttempts()))
	}
	todo := "read the leaders' logs, and repair the cause or roll them back; " +
		a.command("mesh", "leaders", "explain", "--scope", f.GetExamples()[0]) + " names the latest leader; a crash loop ends when a leader lasts a minute"
	return outage{Trouble{what, todo}, int(f.GetCount())}
}
