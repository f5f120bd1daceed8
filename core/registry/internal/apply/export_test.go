package apply

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/election"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

// These names let the tests of package apply_test reach private limits and functions.
const (
	CollectBatch         = collectBatch
	EvictionBatch        = evictionBatch
	MaxBackOffsPerMember = maxBackOffsPerMember
	MaxLeaseHolders      = maxLeaseHolders
	MemberScopeBytes     = tables.MemberScopeBytes
	MemberSessionBytes   = memberSessionBytes
	MinScopeQuotaBytes   = tables.MinScopeQuotaBytes
	NodeSessionShare     = nodeSessionShare
	ReelectTime          = reelectTime
	RetryTime            = retryTime
)

var HasUnknown = hasUnknown

func (g *Machine) Examined() int { return g.examined }

func (g *Machine) IntroduceNode(id core.NodeID, n *logpb.Node) *core.Error {
	return g.introduceNode(id, n)
}

// KnowsState reports whether the quick check finds only known fields in an encoded state.
func KnowsState(data []byte) bool {
	return (&schema{message: (&logpb.State{}).ProtoReflect().Descriptor()}).knows(data)
}

// FullState returns the state of a registry at all limits at once, with texts as long as these allow. It
// fills the fields directly, since applying the commands would take minutes.
func FullState(t *testing.T) *logpb.State {
	long := func(n, i int) string { return fmt.Sprintf("%0*d", n, i) }
	g := New(0)
	g.Entry, g.outcome = &logpb.Entry{WallNs: 1 << 62}, &Outcome{}
	g.Command = &logpb.Command{CorrelationId: long(core.MaxCorrelationID, 1), Actor: long(core.MaxActor, 1), Why: long(core.MaxWhy, 1)}
	g.State.Revision, g.State.ClusterId, g.State.Forming = 1<<52, "c", false
	g.State.NextSession, g.State.NextFence, g.State.LongestTtlNs = 1<<52+core.MaxSessions, 1<<52+1, int64(core.MaxTTL)
	within := int64(core.MaxTTL)
	for i := range core.MaxSessions {
		s := &tables.Session{Session: &logpb.Session{Id: uint64(1<<52 + i), MemberId: long(core.MaxMemberID, i), Weight: core.MaxWeight, TtlNs: int64(core.MaxTTL), Wish: 1 << 52, Noted: true, NotedAgeNs: int64(core.MaxTTL), NotedAt: 1 << 52, OpenedAt: 1 << 52, Anew: 1 << 52, ResponsiveSinceNs: 1 << 62}, Leads: map[string]*tables.Scope{}, DrainHandovers: map[string]*tables.Scope{}}
		for n := 0; ; n++ {
			st := &logpb.Stand{Session: s.Id, Selector: &logpb.Selector{Id: long(40, n)}, Priority: -core.MaxPriority}
			if tables.SessionSize(s.Session)+tables.SessionSize(&logpb.Session{Stands: []*logpb.Stand{st}}) > core.MaxSessionBytes/core.MaxSessions {
				break
			}
			s.Stands = append(s.Stands, st)
		}
		g.addSession(s)
		g.State.Cordoned[long(core.MaxMemberID, core.MaxSessions+i)], g.State.Draining[long(core.MaxMemberID, core.MaxSessions+i)] = true, true
		g.State.DrainWithinNs[long(core.MaxMemberID, core.MaxSessions+i)] = within
	}
	for i := range core.MaxGossipMembers {
		o := tables.Observation{MemberID: long(core.MaxMemberID, 2*core.MaxSessions+i), Health: core.HealthDead, Unsupported: true}
		g.State.Observed[o.MemberID] = o.Proto()
	}
	for i := range core.MaxGroupCordons {
		label := long(core.MaxLabelKey, i) + "=" + long(core.MaxLabelValue, i)
		g.State.GroupCordons[label] = &logpb.GroupCordon{Label: label, Drain: true, WithinNs: &within, Actor: g.Command.Actor, Why: g.Command.Why}
	}
	for i := range core.MaxRemovedNodes {
		g.State.RemovedNodes[long(core.MaxNodeName, i)] = 1 << 62
	}
	for i := range core.MaxScopes {
		spec := &logpb.ScopeSpec{Id: long(40, i), Kind: long(core.MaxScopeSegment, 1), Labels: map[string]string{}}
		spec.Labels[long(core.MaxLabelKey, 1)] = long(core.MaxScopeBytes/core.MaxScopes-proto.Size(spec)-core.MaxLabelKey-10, 1)
		s := g.Sessions[core.SessionID(1<<52+i%core.MaxSessions)]
		sc := &tables.Scope{Scope: &logpb.Scope{Spec: spec, Term: 1 << 52, Fence: 1 << 52, IssuedWallNs: 1 << 62, Leader: s.Id, ResignedBy: 1 << 52, VacantSinceNs: 1 << 62, Changed: 1 << 52, OnDemand: true, Hold: &logpb.Hold{RebalanceAfter: tables.HoldPinned, RetryAfter: tables.HoldPinned, ReelectBefore: tables.HoldPinned}, Rests: slices.Repeat([]uint64{1<<52 + 1}, core.MaxRests/core.MaxScopes)}, LeaderSession: s}
		g.AddScope(sc)
		s.Leads[spec.Id] = sc
		g.ScopeBytes += proto.Size(spec)
		if ask := g.newHandover(sc, core.AskTransfer, election.Successor{Member: long(core.MaxMemberID, 1)}, &within); g.HandoverBytes+proto.Size(ask) <= core.MaxAskBytes {
			g.setHandover(sc, ask)
		}
	}
	for i := 0; g.Jobs.Bytes < core.MaxJobBytes-1<<15; i++ {
		run := &logpb.Run{Key: long(core.MaxRunKey, i), Fence: uint64(i + 1), Result: logpb.Run_RESULT_SUCCEEDED}
		g.Jobs.Put(&logpb.Job{Scope: long(core.MaxScopeID, i), LastRun: run, Completed: slices.Repeat([]string{run.Key}, core.MaxCompletedKeys)})
	}
	for _, sc := range g.Scopes {
		g.record(core.EventElected, sc, sc.LeaderSession, core.ReasonElected)
	}
	for i := range core.MaxReplies {
		refusal := core.Refuse(core.CodeConflict, "member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session", long(core.MaxMemberID, 1), long(core.MaxScopeID, 1))
		g.Replies.Add(long(core.MaxRequestID, i), 1<<52, &core.Result{Code: string(refusal.Code), Message: refusal.Message, Field: "labels", Revision: 1 << 52, Fence: 1 << 52})
	}
	for _, total := range []struct {
		what     string
		is, most int
	}{{"scopes", g.ScopeBytes, core.MaxScopeBytes}, {"sessions", g.SessionBytes, core.MaxSessionBytes}, {"asks", g.HandoverBytes, core.MaxAskBytes}, {"history", g.History.Bytes + g.Jobs.Bytes, core.MaxHistoryBytes}, {"jobs", g.Jobs.Bytes, core.MaxJobBytes}} {
		if total.is < total.most*9/10 || total.is > total.most {
			t.Fatalf("%d bytes of %s: not at the limit of %d", total.is, total.what, total.most)
		}
	}
	return g.Snapshot()
}

// A text that is edited in only one place would change the replies of version 1.
func TestEveryRewordingIsUsed(t *testing.T) {
	var source strings.Builder
	for _, name := range coretest.Must(filepath.Glob("*.go")) {
		source.Write(coretest.Must(os.ReadFile(name)))
	}
	verbs := regexp.MustCompile(`%.`)
	for _, w := range rewordings {
		if !strings.Contains(source.String(), "refusalText("+strconv.Quote(w.text)) {
			t.Errorf("no refusal uses %q", w.text)
		}
		if !slices.Equal(verbs.FindAllString(w.text, -1), verbs.FindAllString(w.version1, -1)) {
			t.Errorf("%q and %q have different verbs", w.text, w.version1)
		}
	}
}
