package api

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
	"github.com/omnirelay/leadership/wire/controlpb"
)

// noon is when the scope of these tests is declared.
var noon = time.Date(2020, 1, 1, 12, 0, 0, 0, time.UTC)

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
	st := newSite(t, withAPI)
	threeLeaders(st)
	const aLeft = "The previous leader, a/session-1, lost the scope at 2020-01-01 12:02:00 UTC because it closed its session. "
	for after, want := range map[time.Duration]string{
		-time.Second:      "At 2020-01-01 11:59:59 UTC, job was not declared.",
		150 * time.Second: "At 2020-01-01 12:02:30 UTC, job had no leader. " + aLeft + "The scope had been vacant for 30s.",
		3 * time.Minute: "At 2020-01-01 12:03:00 UTC, b/session-2 led job, with fencing token 2. It was elected at 2020-01-01 12:03:00 UTC. " +
			aLeft + "The scope was vacant for 1m0s. b/session-2 won because no other candidate could be elected.",
	} {
		if answer, got := st.explain("job", after); got != want || answer.Incomplete {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
	if got, _ := st.explain("job", 3*time.Minute); got.Previous.MemberId != "a" || got.VacantFor.AsDuration() != time.Minute || got.WonBy != "only-candidate" {
		t.Errorf("the facts are %v", got)
	}
	for query, want := range map[string]int{
		"scope=job&at=2020-01-01T12:03:00Z": 200, "": 400, "scope=job/*": 400, "scope=job&at=9999-01-01T00:00:00Z": 400,
		"scope=job&at=noon": 400, "scope=other": 404, "scope=other&at=2020-01-01T12:03:00Z": 404,
	} {
		if resp, text := st.get("/control/explain?" + query); resp.StatusCode != want {
			t.Errorf("%s: got %d %s, want %d", query, resp.StatusCode, text, want)
		}
	}
}

func TestAnExplanationSaysWhatTheTrailLacks(t *testing.T) {
	stored := &storedTrail{}
	st := newSite(t, withAPI, func(o *Options) { o.Audit, o.Window = stored, time.Minute })
	threeLeaders(st)
	var all []*core.Record
	st.node.View(func(g *registry.Registry, _ replica.Status) { all = slices.Clone(g.History().Records()) })
	st.node.Wall = noon.Add(time.Hour).UnixNano()
	st.node.Apply(&logpb.Command{Kind: &logpb.Command_Withdraw{Withdraw: &logpb.Withdraw{Session: 3, Selector: &logpb.Selector{}}}})
	overrun(st.node) // c keeps job, and leads none of these scopes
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
		{without(0, 4), time.Minute, "", true, "not known who led job at 2020-01-01 12:01:00 UTC. This node's audit trail no longer reaches that time"},
		{without(0, 4), 3 * time.Minute, "b", true, "no longer reaches that time"}, // from the record that ended the leadership
		{without(0, 3), 3 * time.Minute, "b", true, "audit trail begins at 2020-01-01 12:03:00 UTC"},
		{without(0, 6), 5 * time.Minute, "c", true, "no longer reaches that time"}, // from the registry
		{without(2, 4), 3 * time.Minute, "b", true, "records 3 to 4 are missing"},
		{without(3, 4), 90 * time.Second, "a", false, "no previous leader"}, // the gap is later
	} {
		stored.records = c.records
		got, text := st.explain("job", c.after)
		if got.Leader.GetLeaderId() != c.leader || got.Incomplete != c.incomplete || !strings.Contains(text, c.want) {
			t.Errorf("after %v: got %v, want the leader %q and %q", c.after, got, c.leader, c.want)
		}
	}
}

func TestManyCandidatesAreExplainedInAFewSentences(t *testing.T) {
	st := newSite(t, withAPI)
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
	if len(got.Sentences) > 6 || len(got.Candidates) != maxCandidates || got.CandidateCount != 149 ||
		!strings.Contains(text, "and 145 others") || !strings.Contains(text, "m001/session-2 does not lead because an operator has cordoned") {
		t.Errorf("%d of %d candidates:\n%s", len(got.Candidates), got.CandidateCount, text)
	}
}
