package core_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
)

func TestTheTextOfARunStaysTextInARecord(t *testing.T) {
	text := rapid.StringMatching(`( |%|20|25|=|label=|result=failed|process=|é){0,8}`)
	for seed := range 500 {
		run := core.RunDetails{Key: text.Example(seed), Schedule: text.Example(seed + 500), Error: text.Example(seed + 1000), Attempt: 2, StartedNs: -7, Result: core.RunSucceeded}
		d := core.Details{Process: "web-1", Run: run}
		if got := core.ParseDetails(core.EventSteppedDown, d.String()); got != d {
			t.Fatalf("%+v is read as %+v", d, got)
		}
	}
}
