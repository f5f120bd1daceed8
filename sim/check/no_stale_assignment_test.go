package check

import (
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestOnlyTheCurrentCoordinatorMayAssign(t *testing.T) {
	record := func(kind core.EventKind, member string, fence uint64) *core.Record {
		return &core.Record{Kind: uint32(kind), Scope: "control", MemberId: member, Fence: fence}
	}
	first, expired, second := record(core.EventElected, "a", 4), record(core.EventExpired, "a", 4), record(core.EventElected, "a", 9)
	by := func(member string, fence uint64) *logpb.Coordinator {
		return &logpb.Coordinator{Scope: "control", MemberId: member, Fence: fence}
	}
	for name, tt := range map[string]struct {
		trail   []*core.Record
		by      *logpb.Coordinator
		subject string
		want    bool
	}{
		"current":            {[]*core.Record{first}, by("a", 4), "coordinator=a leading=control fence=4", false},
		"not a member":       {[]*core.Record{first}, by("", 4), "coordinator=a leading=control fence=4", false},
		"expired":            {[]*core.Record{first, expired}, by("a", 4), "coordinator=a leading=control fence=4", true},
		"elected again":      {[]*core.Record{first, expired, second}, by("a", 4), "coordinator=a leading=control fence=4", true},
		"another's token":    {[]*core.Record{first}, by("b", 4), "coordinator=a leading=control fence=4", true},
		"no coordinator":     {[]*core.Record{first}, nil, "", true},
		"token not recorded": {[]*core.Record{first}, by("a", 4), "coordinator=a leading=control", true},
	} {
		violated := false
		c := NewNoStaleAssignment(func(Violation) { violated = true })
		c.Sent(&logpb.Command{CorrelationId: "call", Kind: &logpb.Command_Assign{Assign: &logpb.Assign{Coordinator: tt.by}}})
		c.Record(0, append(tt.trail, &core.Record{
			Kind: uint32(core.EventAssigned), Scope: "shard", Reason: core.ReasonAssigned, CorrelationId: "call", Subject: tt.subject,
		}))
		if violated != tt.want {
			t.Errorf("%s: violated = %v, want %v", name, violated, tt.want)
		}
	}
}
