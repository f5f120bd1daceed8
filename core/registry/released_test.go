package registry

import (
	"reflect"
	"testing"

	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// The released constants have their own declarations, so that go doc shows their values.
func TestReleasedConstantsAgreeWithTheProtocol(t *testing.T) {
	for _, pair := range [][2]any{
		{ExitsOnHandoverLabel, apply.ExitsOnHandoverLabel},
		{MaxLeaseCandidates, apply.MaxLeaseCandidates},
		{LeaseCandidacy, apply.LeaseCandidacy},
		{SplitBrainLeaderGone, tables.SplitBrainLeaderGone},
		{SplitBrainSetBack, tables.SplitBrainSetBack},
		{NodeLearner, NodeStage(tables.NodeLearner)},
		{NodeVoter, NodeStage(tables.NodeVoter)},
		{NodeLeaving, NodeStage(tables.NodeLeaving)},
		{ObstacleForming, Obstacle(election.ObstacleForming)},
		{ObstacleHandover, Obstacle(election.ObstacleHandover)},
		{ObstacleRunningJob, Obstacle(election.ObstacleRunningJob)},
		{ObstacleHeld, Obstacle(election.ObstacleHeld)},
		{ObstacleUnprepared, Obstacle(election.ObstacleUnprepared)},
		{ObstacleQueued, Obstacle(election.ObstacleQueued)},
		{ObstacleOpening, Obstacle(election.ObstacleOpening)},
		{ObstacleFailing, Obstacle(election.ObstacleFailing)},
	} {
		if pair[0] != pair[1] {
			t.Errorf("the released value is %v, but the protocol uses %v", pair[0], pair[1])
		}
	}
}

// The compiler checks the other released types, because they are converted whole.
func TestConversionsKeepEveryField(t *testing.T) {
	var outcome apply.Outcome
	var node tables.NodeInfo
	keepsEveryField(t, &outcome, func() any { return *outcomeOf(&outcome) })
	keepsEveryField(t, &node, func() any { return nodeInfoOf(node) })
}

// keepsEveryField sets each field of a struct in turn, and looks for it in the converted struct.
func keepsEveryField(t *testing.T, from any, convert func() any) {
	t.Helper()
	v := reflect.ValueOf(from).Elem()
	for field, value := range v.Fields() {
		v.SetZero()
		switch value.Kind() {
		case reflect.Slice:
			value.Set(reflect.MakeSlice(field.Type, 1, 1))
		case reflect.Pointer:
			value.Set(reflect.New(field.Type.Elem()))
		case reflect.Bool:
			value.SetBool(true)
		case reflect.String:
			value.SetString("set")
		default:
			value.SetUint(1)
		}
		if got := reflect.ValueOf(convert()).FieldByName(field.Name); !got.IsValid() || got.IsZero() {
			t.Errorf("the conversion of %v loses the field %s", v.Type(), field.Name)
		}
	}
}
