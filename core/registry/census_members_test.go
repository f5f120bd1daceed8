package registry_test

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

const mixedShards = 12

// mix sends a random command about a few members with a few processes each, which the registry may refuse.
func mix(s *registrytest.Script, r *rand.Rand) {
	pick := func(all ...string) string { return all[r.IntN(len(all))] }
	sessions := s.Machine().State.Sessions
	session := sessions[r.IntN(len(sessions))].Id
	member, process, id := pick("a", "b", "c"), pick("", " process=p", " process=q", " process=session-3"), pick(registrytest.ShardID(r.IntN(mixedShards)), "x", "y")
	sc := s.Machine().Scopes[id]
	switch r.IntN(16) {
	case 0, 1, 2, 3:
		s.Do("open " + member + process + pick(" stands=shard", " stands=shard", " stands=custom") + pick("", " prepares=1") + pick("", " labels=shard-capacity:2"))
	case 4:
		if s.MaxShards = []*uint32{nil, new(uint32(0))}[r.IntN(2)]; session > 1 {
			s.ExpireSession(session)
		}
		s.MaxShards = nil
	case 5:
		s.Do(pick("cordon ", "uncordon ", "uncordon ") + member + process)
	case 6:
		s.ApplyUnchecked(s.CommandFor(s.T, pick("cordon "+member+" drain=1", "observe "+member+" health=dead", "observe "+member)))
	case 7:
		s.Do(fmt.Sprint("stand ", session, " scope=", id))
	case 8:
		s.ApplyUnchecked(s.CommandFor(s.T, fmt.Sprint(pick("note ", "cancel "), session, " number=", s.Reg.Revision())))
	case 9, 10:
		s.Do("transfer " + registrytest.ShardID(r.IntN(mixedShards)) + " to=" + member)
	case 11:
		s.Do(fmt.Sprint("resign ", max(sc.Leader, 2), " ", id, " ", max(sc.Fence, 1), " rests=", id))
	case 12:
		s.Do(pick("cordon-scopes ", "uncordon-scopes ", "uncordon-scopes ") + id)
	case 13:
		s.Do("assign " + id + " to=" + member + process + registrytest.AsCoordinator)
	default:
		s.Pass(time.Duration(r.IntN(20)) * time.Second)
	}
}

// eachMix calls check with many random registries.
func eachMix(t *testing.T, check func(seed uint64, s *registrytest.Script)) {
	for seed := range uint64(30) {
		s, r := registrytest.WithShards(t, mixedShards), rand.New(rand.NewPCG(seed, 1))
		s.OK("declare x y")
		for range 50 {
			mix(s, r)
			check(seed, s)
		}
	}
}

func TestACensusCountsLeadershipsAsTheElectionDoes(t *testing.T) {
	partlyStuck := 0
	eachMix(t, func(seed uint64, s *registrytest.Script) {
		want := map[registry.Holder]registry.MemberStatus{}
		for _, id := range append(s.Reg.KnownMembers(), "unknown") {
			want[registry.Holder{MemberID: id}] = s.Reg.Member(id)
		}
		for _, session := range s.Reg.Sessions() {
			m := s.Reg.Group(&logpb.Cordon{MemberId: session.MemberID, Process: session.Process})
			m.Cordoned, m.Draining, m.Ineligible = false, false, ""
			want[registry.Holder{MemberID: session.MemberID, Process: session.Process}] = m
		}
		census := s.Reg.Census(int64(s.Wall))
		s.OK("cordon unknown") // a later entry must not show
		for holder, got := range census.Holders(slices.Collect(maps.Keys(want))) {
			if *got != want[holder] {
				t.Fatalf("seed %d: the census has %+v for %v, want %+v", seed, *got, holder, want[holder])
			}
			if got.Stuck > 0 && got.Stuck < got.Leads {
				partlyStuck++
			}
		}
		s.OK("uncordon unknown")
	})
	if partlyStuck == 0 {
		t.Error("no seed reached a holder that can hand over only some of its scopes")
	}
}

func TestAWaitingElectorKeepsALeaseFromBeingStuck(t *testing.T) {
	s := registrytest.NewScript(t)
	for _, step := range []struct {
		member string
		action logpb.WriteLease_Action
		stuck  int
	}{{"a", logpb.WriteLease_ACTION_TAKE, 1}, {"b", logpb.WriteLease_ACTION_WAIT, 0}} {
		c := s.CommandFor(t, "read")
		c.Kind = &logpb.Command_WriteLease{WriteLease: &logpb.WriteLease{
			Scope: "lease/n/l", Action: step.action, MemberId: step.member, Identity: step.member, TtlNs: int64(time.Minute), Object: []byte("{}"),
		}}
		if r := s.Apply(c); r.Code != "" {
			t.Fatal(r)
		}
		if got := *s.Reg.Census(0).Members([]string{"a"})["a"]; got.Stuck != step.stuck || got != s.Reg.Member("a") {
			t.Errorf("after %v, the census has %+v, want %d stuck", step.action, got, step.stuck)
		}
	}
}

func TestIndexedAnswersEqualThoseOfAScan(t *testing.T) {
	eachMix(t, func(seed uint64, s *registrytest.Script) {
		equal := func(query string, got, want any) {
			if !reflect.DeepEqual(got, want) && fmt.Sprint(got) != fmt.Sprint(want) {
				t.Fatalf("seed %d: %s returns %v, want %v", seed, query, got, want)
			}
		}
		var leaders []core.Token
		var asked []registry.ScopeStatus
		var shards, unmet []string
		workers := map[core.SessionID]bool{}
		for _, st := range s.Reg.Scopes() {
			sc := s.Machine().Scopes[st.Spec.Id]
			if st.Led && !st.Orphaned && st.Spec.Id > core.GlobalControl {
				leaders = append(leaders, st.Leader)
			}
			if st.Ask != nil {
				asked = append(asked, st)
			}
			if s.Machine().Unmet[st.Spec.Id] != nil {
				unmet = append(unmet, st.Spec.Id)
			}
			campaigning, first, assignees := scanSessions(s, sc)
			if sc.IsShard() {
				shards = append(shards, st.Spec.Id)
				maps.Copy(workers, campaigning)
			}
			candidate, _ := s.Reg.FirstCandidate(st.Spec.Id, map[core.SessionID]bool{st.Leader.Session: true})
			equal("FirstCandidate", candidate.ID, first)
			equal("Assignees", s.Machine().Assignees(sc), assignees)
		}
		slices.SortStableFunc(asked, func(a, b registry.ScopeStatus) int { return cmp.Compare(a.Ask.Since, b.Ask.Since) })
		for _, n := range []int{1, 2, 99} {
			equal("Leaders", s.Reg.List().Leaders(core.GlobalControl, n), leaders[:min(n, len(leaders))])
			equal("HandOvers", s.Reg.HandOvers(n), asked[:min(n, len(asked))])
		}
		equal("Assigned", s.Reg.List().Assigned(registry.AssignmentQuery{Unmet: true}), unmet)
		census := s.Reg.Census(int64(s.Wall))
		matching, campaigning := census.Campaigning("shard/s/*")
		equal("Campaigning", []any{matching, campaigning}, []any{shards, workers})
		ids := s.Reg.SessionsAfter(0, 99)
		for i, led := range census.LedBy(ids, 2) {
			equal("LedBy", led, s.Reg.LedBy(ids[i], 2))
			all := s.Reg.LedBy(ids[i], 99)
			second := s.Reg.FirstLedBy(ids[i], func(spec *logpb.ScopeSpec) bool { return spec.Id != all[0] })
			equal("FirstLedBy", second.GetId(), append(all, "", "")[1])
		}
	})
}

// scanSessions finds the candidates of a scope, the first of them after its leader, and its assignees, without any index.
func scanSessions(s *registrytest.Script, sc *tables.Scope) (campaigning map[core.SessionID]bool, first core.SessionID, assignees []core.SessionID) {
	campaigning = map[core.SessionID]bool{}
	var named core.SessionID
	for _, status := range s.Reg.Sessions() {
		x := s.Machine().Sessions[status.ID]
		if sc.AssignedTo(x) {
			assignees = append(assignees, x.ID())
		}
		for _, st := range x.Stands {
			if !tables.HasTraits(sc.Spec, tables.SelectorTraits(st.Selector)) {
				continue
			}
			if campaigning[x.ID()] = true; s.Machine().SessionBarred(x) || x == sc.LeaderSession {
				continue
			}
			if first = cmp.Or(first, x.ID()); st.Selector.GetId() != "" {
				named = cmp.Or(named, x.ID())
			}
		}
	}
	return campaigning, cmp.Or(named, first), assignees
}
