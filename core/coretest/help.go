package coretest

import (
	"fmt"
	"testing"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func Declare(id string, scopes ...string) *logpb.Command {
	d := &logpb.DeclareScopes{}
	for _, s := range scopes {
		d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: s})
	}
	return &logpb.Command{RequestId: id, Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}
}

// Spec returns the default specification of a scope.
func Spec(id string) *logpb.ScopeSpec {
	spec := &logpb.ScopeSpec{Id: id}
	return Must(spec, core.CompleteSpec(spec))
}

func LongSpec(i int) *logpb.ScopeSpec {
	spec := Spec(fmt.Sprintf("shard/mesh.production.europe-west/%04d", i))
	spec.PreferredMember = "leaderd-node-01.europe-west.example"
	spec.Labels["tier"], spec.Labels["team"], spec.Labels["region"] = "gold", "mesh-control-plane", "europe-west"
	return spec
}

// Refusal returns code and field of a refusal.
func Refusal(t *testing.T, err error) (core.Code, string) {
	t.Helper()
	e, ok := err.(*core.Error)
	if !ok {
		t.Fatalf("%v is no *Error", err)
	}
	return e.Code, e.Field
}

var (
	SomeMember = rapid.SampledFrom([]string{"a", "b", "c", "d"})
	SomeScope  = rapid.SampledFrom([]string{core.GlobalControl, "shard/x/0", "shard/x/1", "shard/y/0", "s", "t"})
	OftenFalse = rapid.SampledFrom([]bool{true, false, false})
)

func SomeSelector(t *rapid.T) *logpb.Selector {
	return rapid.SampledFrom([]*logpb.Selector{
		{}, {Kind: core.KindShard}, {Namespace: "x"}, {Id: "s"}, {Id: core.GlobalControl}, {Kind: core.KindCustom}, {Labels: map[string]string{"shardId": "0"}},
		{Kind: core.KindShard, Namespace: "x"}, {Labels: map[string]string{core.LabelNamespace: "x"}}, {Kind: core.KindShard, Labels: map[string]string{"shardId": "0", core.LabelNamespace: "y"}}, {Kind: core.KindCustom, Labels: map[string]string{"tier": "gold"}},
	}).Draw(t, "selector")
}

func Must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

func MustMarshal(t testing.TB, m proto.Message) []byte {
	t.Helper()
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// NewerPayload returns an entry with something that only a newer build understands.
func NewerPayload(t testing.TB, what string) []byte {
	field := protowire.AppendVarint(protowire.AppendTag(nil, 900, protowire.VarintType), 1)
	c := &logpb.Command{RequestId: "new", Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: &logpb.Selector{}}}}
	e := &logpb.Entry{Commands: []*logpb.Command{c}}
	declared := &logpb.ScopeSpec{Id: "new", Kind: core.KindCustom}
	switch what {
	case "kind-of-command":
		c.Kind = nil
		c.ProtoReflect().SetUnknown(field)
	case "field-of-entry":
		e.ProtoReflect().SetUnknown(field)
	case "field-of-command":
		c.ProtoReflect().SetUnknown(field)
	case "field-of-stand":
		c.GetStand().ProtoReflect().SetUnknown(field)
	case "field-of-selector":
		c.GetStand().Selector.ProtoReflect().SetUnknown(field)
	case "field-of-scope":
		declared.ProtoReflect().SetUnknown(field)
		c.Kind = &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{declared}}}
	case "failover-mode":
		declared.Failover = 9
		c.Kind = &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{declared}}}
	case "kind-of-decision":
		c.Kind = &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{Term: 1, Number: 1, Kind: 9, Session: 1}}
	default:
		t.Fatalf("nothing newer is called %q", what)
	}
	return MustMarshal(t, e)
}
