package explain

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestAnExplanationGivesTheResultOfARun(t *testing.T) {
	ended := func(reason, result string) *core.Record {
		details := core.Details{Run: core.RunDetails{Key: "k", Result: result}}
		return &core.Record{Kind: uint32(core.EventSteppedDown), Fence: 7, Reason: reason, Subject: details.String()}
	}
	failed := &logpb.Run{Key: "k", Fence: 7, Result: logpb.Run_RESULT_FAILED, Error: "disk full"}
	for _, c := range []struct {
		record  *core.Record
		lastRun *logpb.Run
		want    string
	}{
		{ended(core.ReasonResigned, ""), nil, "because it resigned."},
		{ended(core.ReasonResigned, core.RunFailed), nil, "because its run of k failed."},
		{ended(core.ReasonResigned, core.RunInterrupted), nil, "because it resigned; its run of k was interrupted."},
		{ended(core.ReasonResigned, ""), failed, `because its run of k failed ("disk full").`},
		{ended(core.AskDrain, core.RunInterrupted), failed, "because it was drained; its run of k failed"},
		{&core.Record{Kind: uint32(core.EventScopeRetired), Reason: core.ReasonScopeIdle}, failed, "and that run of k failed"},
	} {
		e := &explanation{scope: "job", present: true, lastRun: c.lastRun, past: scopePast{latest: c.record}}
		if got := strings.Join(e.sentences(), " "); !strings.Contains(got, c.want) || strings.Count(got, "run of") > 1 {
			t.Errorf("got %q, want %q once", got, c.want)
		}
	}
}
