// Package registrytest drives a registry for the tests of all its layers.
//
// A [Script] applies commands that are written as in the stories of core/registry/testdata, a [Fixture] applies commands as messages,
// and [Machine] shows the tables behind the public API.
package registrytest

import (
	"flag"
	"fmt"
	"reflect"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
)

// Machine returns the state machine of a registry. It uses reflection, because an accessor would become part of the public API.
func Machine(g *registry.Registry) *apply.Machine {
	return (*apply.Machine)(reflect.ValueOf(g).Elem().FieldByName("m").UnsafePointer())
}

// Main runs the tests of a package with more cases than rapid tries by default, unless a flag sets the number.
func Main(m *testing.M) {
	flag.Parse()
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue && !testing.Short() {
		if err := checks.Value.Set("600"); err != nil {
			panic(err)
		}
	}
	m.Run()
}

// NewLarge returns a registry with many shards, declared in thousands, and one session for each member. If alone, session 1
// leads all shards; otherwise they are spread over the members.
func NewLarge(t testing.TB, scopes, members int, alone bool) *registry.Registry {
	g := registry.New(0)
	g.Limit(core.MaxViewBytes, registry.Limits{Scopes: scopes, Sessions: members + 1})
	ApplyCommand(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	ApplyCommand(t, g, &logpb.Command{RequestId: "a", Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: registry.ProtocolVersion}}})
	open := func(i int) {
		ApplyCommand(t, g, &logpb.Command{RequestId: fmt.Sprint("o", i), Base: Machine(g).State.Revision, Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
			MemberId: fmt.Sprint("m", i), Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: core.KindShard}}},
		}}})
	}
	declareAll := func() {
		for i := 0; i < scopes; i += 1000 {
			d := &logpb.DeclareScopes{}
			for j := i; j < i+1000; j++ {
				d.Scopes = append(d.Scopes, coretest.LongSpec(j))
			}
			ApplyCommand(t, g, &logpb.Command{RequestId: fmt.Sprint("d", i), Base: Machine(g).State.Revision, Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
		}
	}
	open(1)
	if alone {
		declareAll()
	}
	for i := 2; i <= members; i++ {
		open(i)
	}
	if !alone {
		declareAll()
	}
	return g
}

// Expiry returns an encoded entry in which the keeper decision with this number expires session 1.
func Expiry(t testing.TB, number uint64) []byte {
	return coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: number, Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: 1,
	}}}}})
}

// ApplyCommand applies an entry with one command. It fails the test if the entry is rejected, but not if the command is
// refused.
func ApplyCommand(t testing.TB, g *registry.Registry, c *logpb.Command) *registry.Outcome {
	t.Helper()
	if err := registry.CompleteCommand(c); err != nil {
		t.Fatal(err)
	}
	out, err := g.Apply(Machine(g).State.Revision+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: []*logpb.Command{c}}))
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// RestoreCopy restores g from its encoded snapshot.
func RestoreCopy(t testing.TB, g *registry.Registry) *registry.Registry {
	t.Helper()
	data, err := registry.EncodeSnapshot(g.Snapshot())
	if err != nil {
		t.Fatal(err)
	}
	restored, err := registry.ReadSnapshot(data, Machine(g).MaxVersion)
	if err != nil {
		t.Fatal(err)
	}
	if restored.Hash() != g.Hash() {
		t.Fatal("the restored registry has another hash")
	}
	Machine(restored).Replies.Limit, Machine(restored).History.Limit = Machine(g).Replies.Limit, Machine(g).History.Limit
	return restored
}

// CheckProposed checks a command as a replica does before it proposes it. Commands that replicas
// create themselves are not checked.
func CheckProposed(c *logpb.Command) error {
	switch c.Kind.(type) {
	case *logpb.Command_Bootstrap, *logpb.Command_AnnounceVersion, *logpb.Command_Keeper, *logpb.Command_EndFormation,
		*logpb.Command_ObserveMembers, *logpb.Command_ReportSplitBrain, *logpb.Command_Elect, *logpb.Command_Insist, *logpb.Command_ActivateVersion,
		*logpb.Command_FollowAssignments:
		return nil
	}
	if err := registry.CompleteCommand(c); err != nil {
		return err
	}
	return registry.ValidateCommand(c)
}
