package core

import "testing"

func TestDetailsSurviveTheSubject(t *testing.T) {
	for subject, d := range map[string]Details{
		"": {},
		"process=web-1 basis=load over=b/web-2 coordinator=ctl leading=global-control fence=42": {
			Process: "web-1", Basis: BasisLoad, RunnerUp: "b/web-2",
			Coordinator: "ctl", CoordinatorScope: GlobalControl, CoordinatorFence: 42,
		},
		"label=zone=a process=b": {Label: "zone=a process=b"},
	} {
		if got := ParseDetails(EventElected, subject); got != d || d.String() != subject {
			t.Errorf("%q reads as %+v, and %+v is written as %q", subject, got, d, d)
		}
	}
	for kind, subject := range map[EventKind]string{EventJobChanged: "process=a", EventDrainRequested: AtOnce, EventElected: "newer=1 fence=x"} {
		if got := ParseDetails(kind, subject); got != (Details{}) {
			t.Errorf("%v %q has the details %+v", kind, subject, got)
		}
	}
}
