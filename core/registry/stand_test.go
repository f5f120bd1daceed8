package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// The size of a session's selectors is limited, both when it opens and later. Otherwise a few
// members could fill a snapshot.
func TestSelectorsOfASessionAreBounded(t *testing.T) {
	g := New(0)
	apply(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	large := func(i int) *logpb.Selector {
		sel := &logpb.Selector{Labels: map[string]string{}}
		for l := range core.MaxLabels {
			sel.Labels[fmt.Sprintf("%02d%02d", i, l)] = strings.Repeat("x", core.MaxLabelValue)
		}
		return sel
	}
	open := &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(time.Second)}
	for i := range 4 {
		open.Stands = append(open.Stands, &logpb.Stand{Selector: large(i)})
	}
	if err := ValidateOpen(open); err == nil || !strings.Contains(err.Error(), "stands") {
		t.Errorf("opened with too much: %v", err)
	}
	open.Stands = open.Stands[:3]
	if err := ValidateOpen(open); err != nil {
		t.Fatal(err)
	}
	session := apply(t, g, &logpb.Command{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: open}}).Results[0].Session
	r := apply(t, g, &logpb.Command{RequestId: "s", Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: session, Selector: large(9)}}}).Results[0]
	if core.Code(r.Code) != core.CodeLimit || r.Field != "stands" {
		t.Errorf("stood for too much: %v", r)
	}
	if n := standBytes(g.sessions[core.SessionID(session)].Stands); n > core.MaxStandBytes {
		t.Errorf("%d bytes are kept", n)
	}
}

// A vacancy that nobody could fill is filled as soon as somebody becomes eligible.
func TestEveryChangeFillsVacancies(t *testing.T) {
	shard := &logpb.Selector{Kind: core.KindShard}
	for name, change := range map[string][]*logpb.Command{
		"a stand":        {{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: shard}}}},
		"a session":      {{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "n", Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: shard}}}}}},
		"an uncordoning": {{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m", Cordoned: true}}}, {Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: shard}}}, {Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m"}}}},
	} {
		t.Run(name, func(t *testing.T) {
			g := New(0)
			apply(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
			apply(t, g, &logpb.Command{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(time.Second), Stands: []*logpb.Stand{{Selector: &logpb.Selector{Kind: "none"}}}}}})
			spec := &logpb.ScopeSpec{Id: "shard/a/1"}
			err := core.CompleteSpec(spec)
			if err != nil {
				t.Fatal(err)
			}
			apply(t, g, &logpb.Command{RequestId: "d", Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{spec}}}})
			for i, c := range change {
				if _, led := g.Token("shard/a/1"); led {
					t.Fatalf("led before step %d", i)
				}
				c.RequestId = fmt.Sprint("c", i)
				apply(t, g, c)
			}
			if _, led := g.Token("shard/a/1"); !led {
				t.Error("it stays vacant")
			}
		})
	}
}

// Members that declare scopes by standing for them leave room for the scopes of administrators.
func TestStandingLeavesRoomForAdministrators(t *testing.T) {
	g := New(0)
	apply(t, g, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "c", Voters: []uint64{1}}}})
	declare := func(from, to int) *core.Result {
		d := &logpb.DeclareScopes{}
		for i := from; i < to; i++ {
			d.Scopes = append(d.Scopes, &logpb.ScopeSpec{Id: fmt.Sprint("s", i), Kind: core.KindCustom})
		}
		return apply(t, g, &logpb.Command{RequestId: fmt.Sprint("d", from), Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}}).Results[0]
	}
	for i := 0; i < core.MaxStoodScopes; i += core.MaxScopesPerCmd {
		declare(i, i+core.MaxScopesPerCmd)
	}
	stands := []*logpb.Stand{{Selector: &logpb.Selector{Id: "s0"}, Declare: true}}
	open := &logpb.OpenSession{MemberId: "m", Weight: 1, TtlNs: int64(time.Second), Stands: stands}
	session := apply(t, g, &logpb.Command{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: open}}).Results[0].Session
	if session == 0 {
		t.Fatal("no session for who stands for a scope that is there")
	}
	one := &logpb.Stand{Session: session, Selector: &logpb.Selector{Id: "one-more"}, Declare: true}
	if r := apply(t, g, &logpb.Command{RequestId: "s", Kind: &logpb.Command_Stand{Stand: one}}).Results[0]; core.Code(r.Code) != core.CodeLimit || r.Field != "scopes" {
		t.Errorf("one more by a stand: %v", r)
	}
	open.Stands = append(open.Stands, one)
	if r := apply(t, g, &logpb.Command{RequestId: "p", Kind: &logpb.Command_OpenSession{OpenSession: open}}).Results[0]; core.Code(r.Code) != core.CodeLimit || r.Session != 0 {
		t.Errorf("one more by a session: %v", r)
	}
	if r := declare(core.MaxStoodScopes, core.MaxStoodScopes+1); r.Code != "" {
		t.Errorf("one more by an administrator: %v", r)
	}
}
