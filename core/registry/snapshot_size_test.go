package registry

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

// full returns the state of a registry at all limits at once, with texts as long as these allow. It
// fills the fields directly, since applying the commands would take minutes.
func full(t *testing.T) *logpb.State {
	long := func(n, i int) string { return fmt.Sprintf("%0*d", n, i) }
	g := New(0)
	g.entry, g.outcome = &logpb.Entry{WallNs: 1 << 62}, &Outcome{}
	g.command = &logpb.Command{CorrelationId: long(core.MaxCorrelationID, 1), Actor: long(core.MaxActor, 1), Why: long(core.MaxWhy, 1)}
	g.state.Revision, g.state.ClusterId, g.state.Forming = 1<<52, "c", false
	g.state.NextSession, g.state.NextFence, g.state.LongestTtlNs = 1<<52+core.MaxSessions, 1<<52+1, int64(core.MaxTTL)
	within := int64(core.MaxTTL)
	for i := range core.MaxSessions {
		s := &session{Session: &logpb.Session{Id: uint64(1<<52 + i), MemberId: long(core.MaxMemberID, i), Weight: core.MaxWeight, TtlNs: int64(core.MaxTTL), Wish: 1 << 52, Noted: true, NotedAgeNs: int64(core.MaxTTL), NotedAt: 1 << 52, OpenedAt: 1 << 52, Anew: 1 << 52, ResponsiveSinceNs: 1 << 62}, leads: map[string]*scope{}, drained: map[string]*scope{}}
		for n := 0; ; n++ {
			st := &logpb.Stand{Session: s.Id, Selector: &logpb.Selector{Id: long(40, n)}, Priority: -core.MaxPriority}
			if held(s.Session)+held(&logpb.Session{Stands: []*logpb.Stand{st}}) > core.MaxSessionBytes/core.MaxSessions {
				break
			}
			s.Stands = append(s.Stands, st)
		}
		g.addSession(s)
		g.state.Cordoned[long(core.MaxMemberID, core.MaxSessions+i)], g.state.Draining[long(core.MaxMemberID, core.MaxSessions+i)] = true, true
		g.state.DrainWithinNs[long(core.MaxMemberID, core.MaxSessions+i)] = within
	}
	for i := range core.MaxGossipMembers {
		o := Observation{MemberID: long(core.MaxMemberID, 2*core.MaxSessions+i), Health: core.HealthDead, Unsupported: true}
		g.state.Observed[o.MemberID] = o.Proto()
	}
	for i := range core.MaxGroupCordons {
		label := long(core.MaxLabelKey, i) + "=" + long(core.MaxLabelValue, i)
		g.state.GroupCordons[label] = &logpb.GroupCordon{Label: label, Drain: true, WithinNs: &within, Actor: g.command.Actor, Why: g.command.Why}
	}
	for i := range core.MaxRemovedNodes {
		g.state.RemovedNodes[long(core.MaxNodeName, i)] = 1 << 62
	}
	for i := range core.MaxScopes {
		spec := &logpb.ScopeSpec{Id: long(40, i), Kind: long(core.MaxScopeSegment, 1), Labels: map[string]string{}}
		spec.Labels[long(core.MaxLabelKey, 1)] = long(core.MaxScopeBytes/core.MaxScopes-proto.Size(spec)-core.MaxLabelKey-10, 1)
		s := g.sessions[core.SessionID(1<<52+i%core.MaxSessions)]
		sc := &scope{Scope: &logpb.Scope{Spec: spec, Term: 1 << 52, Fence: 1 << 52, IssuedWallNs: 1 << 62, Leader: s.Id, ResignedBy: 1 << 52, VacantSinceNs: 1 << 62, Changed: 1 << 52, OnDemand: true, Hold: &logpb.Hold{RebalanceAfter: pinned, RetryAfter: pinned, ReelectBefore: pinned}, Rests: slices.Repeat([]uint64{1<<52 + 1}, core.MaxRests/core.MaxScopes)}, leader: s}
		g.addScope(sc)
		s.leads[spec.Id] = sc
		g.scopeBytes += proto.Size(spec)
		if ask := g.newAsk(sc, core.AskTransfer, successor{member: long(core.MaxMemberID, 1)}, &within); g.askBytes+proto.Size(ask) <= core.MaxAskBytes {
			g.setAsk(sc, ask)
		}
	}
	for i := 0; g.jobs.bytes < core.MaxJobBytes-1<<15; i++ {
		run := &logpb.Run{Key: long(core.MaxRunKey, i), Fence: uint64(i + 1), Result: logpb.Run_RESULT_SUCCEEDED}
		g.jobs.put(&logpb.Job{Scope: long(core.MaxScopeID, i), LastRun: run, Completed: slices.Repeat([]string{run.Key}, core.MaxCompletedKeys)})
	}
	for _, sc := range g.scopes {
		g.record(core.EventElected, sc, sc.leader, core.ReasonElected)
	}
	for i := range core.MaxReplies {
		refusal := core.Refuse(core.CodeConflict, "member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session", long(core.MaxMemberID, 1), long(core.MaxScopeID, 1))
		g.replies.keep(long(core.MaxRequestID, i), 1<<52, &core.Result{Code: string(refusal.Code), Message: refusal.Message, Field: "labels", Revision: 1 << 52, Fence: 1 << 52})
	}
	for _, total := range []struct {
		what     string
		is, most int
	}{{"scopes", g.scopeBytes, core.MaxScopeBytes}, {"sessions", g.heldBytes, core.MaxSessionBytes}, {"asks", g.askBytes, core.MaxAskBytes}, {"history", g.history.bytes + g.jobs.bytes, core.MaxHistoryBytes}, {"jobs", g.jobs.bytes, core.MaxJobBytes}} {
		if total.is < total.most*9/10 || total.is > total.most {
			t.Fatalf("%d bytes of %s: not at the limit of %d", total.is, total.what, total.most)
		}
	}
	return g.Snapshot()
}

// A registry at all limits fits into a snapshot, with 5 % to spare, and goes on from it.
func TestAFullRegistryFitsASnapshot(t *testing.T) {
	if testing.Short() {
		t.Skip("make test-large runs it")
	}
	data := coretest.Must(EncodeSnapshot(full(t)))
	t.Logf("%d of %d MiB", len(data)>>20, core.MaxSnapshotBytes>>20)
	if len(data) > core.MaxSnapshotBytes*95/100 {
		t.Errorf("%d bytes, at most %d are taken", len(data), core.MaxSnapshotBytes)
	}
	g := coretest.Must(ReadSnapshot(data, 0))
	id := g.state.Sessions[0].Id
	out := apply(t, g, &logpb.Command{RequestId: "r", Base: g.state.Revision, Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: id}}})
	if led := core.MaxScopes / core.MaxSessions; out.Results[0].Code != "" || len(out.Records) != led+1 {
		t.Errorf("a leader of %d scopes leaves, and others stand for one of them: %v, %d records", led, out.Results[0], len(out.Records))
	}
}

// Scopes with many labels and many changes of leader keep their whole history in a small snapshot,
// and restoring it recovers all labels.
func TestLabelsDoNotFillASnapshot(t *testing.T) {
	b := newRegistryBench(t)
	b.open("a")
	b.open("b")
	const scopes, note = 64, 2000
	d := &logpb.DeclareScopes{}
	for i := range scopes {
		spec := coretest.LongSpec(i)
		for k := range note / 200 {
			spec.Labels[fmt.Sprint("note-", k)] = strings.Repeat("x", 200)
		}
		d.Scopes = append(d.Scopes, spec)
	}
	b.do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	b.do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: []string{d.Scopes[0].Id}}}})
	for b.g.History().Len() < core.MaxHistory {
		givenUp := map[core.SessionID][]*logpb.Leadership{}
		for _, tok := range b.g.Tokens() {
			givenUp[tok.Session] = append(givenUp[tok.Session], &logpb.Leadership{Scope: tok.Scope, Fence: tok.Fence})
		}
		for _, id := range core.SortedKeys(givenUp) {
			b.do(&logpb.Command{Kind: &logpb.Command_Resign{Resign: &logpb.Resign{Session: uint64(id), GivenUp: givenUp[id]}}})
		}
	}
	data := coretest.Must(EncodeSnapshot(b.g.Snapshot()))
	if len(data) > 12<<20 {
		t.Errorf("the snapshot has %d bytes, for %d records", len(data), b.g.History().Len())
	}
	restored := coretest.Must(ReadSnapshot(data, 0))
	for i, r := range restored.history.state.History {
		if !proto.Equal(r, b.g.history.state.History[i]) {
			t.Fatalf("record %v was restored as %v", b.g.history.state.History[i], r)
		}
	}
	if restored.scopeBytes != b.g.scopeBytes || restored.history.bytes != b.g.history.bytes {
		t.Error("what counts for the limits differs")
	}
}

// The total size of the specifications of all scopes is limited; the error names the labels.
func TestTooManyLabelsAreRefused(t *testing.T) {
	b := newRegistryBench(t)
	declare := func(i int) *core.Result {
		d := &logpb.DeclareScopes{}
		for j := range 100 {
			spec := &logpb.ScopeSpec{Id: fmt.Sprintf("s/%d/%d", i, j), Kind: core.KindCustom, Labels: map[string]string{}}
			for k := range core.MaxLabels {
				spec.Labels[fmt.Sprint("note-", k)] = strings.Repeat("x", core.MaxLabelValue)
			}
			d.Scopes = append(d.Scopes, spec)
		}
		return b.do(&logpb.Command{Kind: &logpb.Command_DeclareScopes{DeclareScopes: d}})
	}
	i := 0
	r := declare(i)
	for ; r.Code == "" && i < 100; i++ {
		r = declare(i + 1)
	}
	if r.Code != string(core.CodeLimit) || r.Field != "labels" || len(b.g.scopes) != i*100 {
		t.Fatalf("%d scopes, then %v", len(b.g.scopes), r)
	}
	if again := declare(0); again.Code != "" {
		t.Errorf("what is declared was refused when it was declared again: %v", again)
	}
	b.do(&logpb.Command{Kind: &logpb.Command_RetireScopes{RetireScopes: &logpb.RetireScopes{Scopes: core.SortedKeys(b.g.scopes)[:100]}}})
	if r := declare(i); r.Code != "" {
		t.Errorf("refused in a freed place: %v", r)
	}
}
