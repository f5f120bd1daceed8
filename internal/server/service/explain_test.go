package service_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/apitest"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// noon is when the scope of these tests is declared.
var noon = time.Date(1990, 1, 1, 12, 0, 0, 0, time.UTC)

// threeLeaders records, one minute apart: the declaration of job, a's election, a's departure, b's election, and the
// handover to c.
func threeLeaders(st *site) {
	var a, b uint64
	for minute, step := range []func(){
		func() { st.node.Declare("job") },
		func() { a = st.node.Join("a") },
		func() { st.node.Leave(a) },
		func() { b = st.node.Join("b") },
		func() { st.node.Join("c"); st.node.Leave(b) },
	} {
		st.node.Wall = noon.Add(time.Duration(minute) * time.Minute).UnixNano()
		step()
	}
}

func (st *site) explain(scope string, after time.Duration) (*controlpb.ExplainScopeResponse, string) {
	st.t.Helper()
	answer, err := st.server.ExplainScope(st.t.Context(), &controlpb.ExplainScopeRequest{Scope: scope, At: timestamppb.New(noon.Add(after))})
	if err != nil {
		st.t.Fatal(err)
	}
	return answer, strings.Join(answer.Sentences, " ")
}

func TestThePastIsExplained(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		threeLeaders(st)
		const aLeft = "The previous leader, a/session-1, lost the scope at 1990-01-01T12:02:00Z because it closed its session. "
		for after, want := range map[time.Duration]string{
			-time.Second: "At 1990-01-01T11:59:59Z, job was not declared. The next leader, a/session-1, was elected at 1990-01-01T12:01:00Z, with fencing token 1.",
			150 * time.Second: "At 1990-01-01T12:02:30Z, job had no leader. " + aLeft + "The scope had been vacant for 30s. " +
				"The next leader, b/session-2, was elected at 1990-01-01T12:03:00Z, with fencing token 2.",
			3 * time.Minute: "At 1990-01-01T12:03:00Z, b/session-2 led job, with fencing token 2. It was elected at 1990-01-01T12:03:00Z. " +
				aLeft + "The scope was vacant for 1m0s. b/session-2 won because no other candidate could be elected. " +
				"That leadership ended at 1990-01-01T12:04:00Z because it closed its session. " +
				"The next leader, c/session-3, was elected at 1990-01-01T12:04:00Z, with fencing token 3.",
		} {
			if answer, got := st.explain("job", after); got != want || answer.Incomplete {
				t.Errorf("got  %s\nwant %s", got, want)
			}
		}
		if got, _ := st.explain("job", 3*time.Minute); got.Previous.MemberId != "a" || got.VacantFor.AsDuration() != time.Minute || got.WonBy != "only-candidate" {
			t.Errorf("the facts are %v", got)
		}
	})
}

func TestAnExplanationSaysWhatTheTrailLacks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		stored := &apitest.Trail{}
		st := newSite(t, func(o *service.Options) { o.Audit, o.Window = stored, time.Minute })
		threeLeaders(st)
		var all []*core.Record
		st.node.View(func(g *registry.Registry, _ replica.Status) { all = slices.Clone(g.History().Records()) })
		st.node.Wall = noon.Add(time.Hour).UnixNano()
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 3, Selector: &logpb.Selector{}}}})
		st.node.Overrun() // c keeps job, and leads none of these scopes
		var first uint64
		st.node.View(func(g *registry.Registry, _ replica.Status) { first = g.History().First().Seq })
		for seq := uint64(len(all)) + 1; seq < first; seq++ {
			all = append(all, &core.Record{Seq: seq, WallNs: st.node.Wall})
		}
		without := func(from, to int) []*core.Record { return slices.Delete(slices.Clone(all), from, to) }
		for _, c := range []struct {
			records    []*core.Record
			after      time.Duration
			leader     string
			incomplete bool
			want       string
		}{
			{all, 3 * time.Minute, "b", false, "vacant for 1m0s"},
			{without(0, 4), time.Minute, "", true, "not known who led job at 1990-01-01T12:01:00Z. This node's audit trail no longer reaches that time"},
			{without(0, 4), 3 * time.Minute, "b", true, "no longer reaches that time"}, // from the record that ended the leadership
			{without(0, 3), 3 * time.Minute, "b", true, "audit trail begins at 1990-01-01T12:03:00Z"},
			{without(0, 6), 5 * time.Minute, "c", true, "no longer reaches that time"}, // from the registry
			{without(2, 4), 3 * time.Minute, "b", true, "records 3 to 4 are missing"},
			{without(3, 4), 90 * time.Second, "a", false, "no previous leader"}, // the gap is later
		} {
			stored.Records = c.records
			got, text := st.explain("job", c.after)
			if got.Leader.GetLeaderId() != c.leader || got.Incomplete != c.incomplete || !strings.Contains(text, c.want) {
				t.Errorf("after %v: got %v, want the leader %q and %q", c.after, got, c.leader, c.want)
			}
		}
	})
}

func TestAnExplanationSearchesNoFurtherThanItNeeds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		stored := &apitest.Trail{}
		st := newSite(t, func(o *service.Options) { o.Audit, o.Window = stored, time.Minute })
		st.node.Declare("quiet")
		st.node.Overrun()
		st.node.View(func(g *registry.Registry, _ replica.Status) {
			stored.Records = []*core.Record{{Seq: g.History().First().Seq - 1}}
		})
		st.explainsNow("quiet")
		if n := stored.Searches.Swap(0); n != 1 {
			t.Errorf("%d searches of the stored trail for a scope without records, want 1", n)
		}
		st.node.Declare("recent")
		st.explainsNow("recent")
		if n := stored.Searches.Load(); n != 0 {
			t.Errorf("%d searches of the stored trail for a scope whose records are in memory", n)
		}
	})
}

func TestManyCandidatesAreExplainedInAFewSentences(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		for i := range 150 {
			st.node.Join(fmt.Sprintf("m%03d", i))
		}
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "m001", Cordoned: true}}})
		got, err := st.server.ExplainScope(t.Context(), &controlpb.ExplainScopeRequest{Scope: "job"})
		if err != nil {
			t.Fatal(err)
		}
		text := strings.Join(got.Sentences, "\n")
		if len(got.Sentences) > 6 || len(got.Candidates) != 100 || got.CandidateCount != 149 ||
			!strings.Contains(text, "and 145 others do not lead because ") ||
			!strings.Contains(text, "m001/session-2 does not lead because an operator has cordoned or drained its member, m001.") {
			t.Errorf("%d of %d candidates:\n%s", len(got.Candidates), got.CandidateCount, text)
		}
	})
}

func TestABetterCandidateIsToldThatTheLeaderStays(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		st.joinAs("a", "first", "near", 0)
		st.joinAs("b", "second", "near", 1)
		got, err := st.server.ExplainScope(t.Context(), &controlpb.ExplainScopeRequest{Scope: "job"})
		if text := strings.Join(got.GetSentences(), "\n"); err != nil || !strings.Contains(text, "this candidate would win an election now") {
			t.Errorf("got %v:\n%s", err, text)
		}
	})
}

// joinAs opens a session of a named process in a zone, which campaigns for every scope.
func (st *site) joinAs(member, process, zone string, priority int32) uint64 {
	session := st.node.Apply(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{
		MemberId: member, Process: process, Labels: map[string]string{"zone": zone}, Weight: 1, TtlNs: int64(2 * time.Second),
	}}})[0].Session
	st.node.Apply(&logpb.Command{Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: session, Selector: &logpb.Selector{}, Priority: priority}}})
	return session
}

// explainsNow checks that the explanation of the present contains each text.
func (st *site) explainsNow(scope string, texts ...string) *controlpb.ExplainScopeResponse {
	st.t.Helper()
	answer, err := st.server.ExplainScope(st.t.Context(), &controlpb.ExplainScopeRequest{Scope: scope})
	if err != nil {
		st.t.Fatal(err)
	}
	for _, text := range texts {
		if said := strings.Join(answer.Sentences, "\n"); !strings.Contains(said, text) {
			st.t.Errorf("the explanation lacks %q:\n%s", text, said)
		}
	}
	return answer
}

func TestTheTimeAfterABackupIsNotCalledVacant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		threeLeaders(st)
		st.node.View(func(g *registry.Registry, _ replica.Status) {
			g.Relocate(registry.Relocation{Actor: "leaderd restore", WallNs: g.History().Last().GetWallNs()})
		})
		const restored = "The audit trail was restored from a backup, and knows nothing about the scope between 1990-01-01T12:04:00Z " +
			"and the next election. The last leader that it recorded before then was c/session-3."
		got, text := st.explain("job", time.Hour)
		if text != "It is not known who led job at 1990-01-01T13:00:00Z. "+restored || got.VacantFor != nil || !got.Incomplete {
			t.Errorf("got %v", got)
		}
		if got := st.explainsNow("job", "job has no leader.", restored); got.VacantFor != nil || strings.Contains(got.String(), "vacant") {
			t.Errorf("got %v", got)
		}
	})
}

func TestAPrintedTimeFindsItsElection(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Wall = noon.UnixNano()
		st.node.Declare("job")
		a := st.node.Join("a")
		st.node.Join("b")
		st.node.Wall += 745_208_311
		st.node.Leave(a)
		_, since, _ := strings.Cut(st.explainsNow("job").Sentences[0], " since ")
		since, _, _ = strings.Cut(since, ",")
		if want := "1990-01-01T12:00:00.746Z"; since != want {
			t.Errorf("the time is printed as %s, want %s", since, want)
		}
		at, err := time.Parse(time.RFC3339, since)
		if err != nil {
			t.Fatal(err)
		}
		if _, text := st.explain("job", at.Sub(noon)); !strings.Contains(text, "b/session-2 led job") {
			t.Errorf("at %s: %s", since, text)
		}
	})
}

func TestTheLeadersAdvantageIsNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Wall = noon.UnixNano() // long ago, so every session is stable
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: &logpb.DeclareScopes{Scopes: []*logpb.ScopeSpec{
			{Id: "job", Placement: &logpb.Placement{Label: "zone", Values: []string{"near", "far"}}},
		}}}})
		st.joinAs("m", "best", "near", 7)
		st.joinAs("m", "low", "near", -2)
		st.joinAs("m", "lower", "near", -3)
		st.joinAs("m", "away", "far", 9)
		st.explainsNow("job", "m/best now ranks ahead of m/low because its priority, 7, is higher than -2.",
			"m/best now ranks ahead of m/away because the scope prefers its zone, near, to far.",
			"m/low and m/lower do not lead because each has a lower priority.")
	})
}

func TestAnUnmetAssignmentAndEachCordonAreNamed(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		for _, p := range [][2]string{{"leader", "a"}, {"other", "a"}, {"single", "a"}, {"x", "b"}, {"y", "b"}} {
			st.joinAs("m", p[0], p[1], 0)
		}
		for _, c := range []*logpb.Cordon{{MemberId: "m", Process: "single", Cordoned: true}, {Label: "zone=b", Cordoned: true, Drain: true}} {
			st.node.Apply(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: c}})
		}
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Assign{Assign: &logpb.Assign{
			Coordinator: &logpb.Coordinator{Scope: "job", Fence: 1}, Assignments: []*logpb.Assignment{{Scope: "job", MemberId: "m", Process: "x"}},
		}}})
		st.explainsNow("job", "m/single does not lead because an operator has cordoned or drained that process.",
			"m/x and m/y do not lead because an operator has drained their zone, zone=b.",
			"m/other does not lead because the scope is assigned to m/x, which does not lead yet because an operator has drained its zone, zone=b.")
	})
}

func TestAResignationIsNotCalledATransfer(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		st.node.Declare("job")
		a := st.node.Join("a")
		st.node.Join("b")
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: "job"}}})
		st.node.Apply(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: a, GivenUp: []*logpb.Leadership{{Scope: "job", Fence: 1}}}}})
		st.explainsNow("job", "because an operator asked it to hand over, with a transfer or a resign command.")
	})
}
