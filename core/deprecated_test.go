package core_test

import (
	"errors"
	"testing"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
)

func TestDeprecatedNamesAgreeWithTheirSuccessors(t *testing.T) {
	for _, pair := range [][2]any{
		{core.ReasonLeaseLapsed, lease.ReasonLeaseLapsed},
		{core.ReasonTaken, lease.ReasonTaken},
		{core.SplitBrainTwoClaimants, registry.SplitBrainTwoClaimants},
		{core.SplitBrainUnknownClaimant, registry.SplitBrainUnknownClaimant},
		{core.SplitBrainLeaderGone, registry.SplitBrainLeaderGone},
		{core.JumpAhead, registry.JumpAhead},
	} {
		if pair[0] != pair[1] {
			t.Errorf("%v, want %v", pair[0], pair[1])
		}
	}
	if !errors.Is(replica.ErrRemoved, core.ErrRemoved) {
		t.Error("ErrRemoved does not match the error that stops a removed node")
	}
	if spec, err := core.NewScopeSpec("shard/orders/7"); err != nil || spec.Kind != core.KindShard || spec.Labels[core.LabelShardID] != "7" {
		t.Errorf("NewScopeSpec: %v, %v", spec, err)
	}
	if _, err := core.NewScopeSpec("a b"); err == nil {
		t.Error("NewScopeSpec accepts an invalid id")
	}
}
