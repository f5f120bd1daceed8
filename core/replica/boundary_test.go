package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

func TestAFullAttachmentTableDropsTheLongestSilentSession(t *testing.T) {
	const silent = 77
	a := newAttachments()
	for id := core.SessionID(1); id <= core.MaxAttached; id++ {
		a.attach(2, id, 1)
	}
	a.attach(1, silent, 1)
	a.attach(3, core.MaxAttached+1, 1)
	if len(a.bySession) != core.MaxAttached || a.bySession[silent] != nil {
		t.Errorf("%d sessions are attached; the silent one: %t", len(a.bySession), a.bySession[silent] != nil)
	}
}

// Commands that other nodes forward are bounded only by this queue.
func TestTheProposalQueueIsBoundedAndKeepsRoomForOperators(t *testing.T) {
	requests := newRequestTable()
	for _, c := range []struct {
		sender string
		quota  *logpb.Quota
		want   int
	}{{"member", &logpb.Quota{}, core.MaxPending / 8 * 7}, {"operator", nil, core.MaxPending}} {
		for i := range core.MaxPending {
			requests.enqueue(&logpb.Command{RequestId: fmt.Sprint(c.sender, i), Quota: c.quota})
		}
		if len(requests.queue) != c.want {
			t.Errorf("after the commands of the %s, %d are queued; want %d", c.sender, len(requests.queue), c.want)
		}
	}
}

// The subject of a record about a node is its name, and "at-once" is a valid name.
func TestOnlyADrainRequestCountsAsAnEviction(t *testing.T) {
	e := evictions{}
	e.add(0, []*core.Record{
		{Kind: uint32(core.EventNodeRemoved), Subject: core.AtOnce},
		{Kind: uint32(core.EventDrainRequested), Session: 1, Scope: "asked"},
		{Kind: uint32(core.EventDrainRequested), Session: 1, Scope: "evicted", Subject: core.AtOnce},
	})
	if len(e) != 1 || len(e[1]) != 1 || e[1][0].Scope != "evicted" {
		t.Errorf("the evictions are %+v", e)
	}
}

// The keeper sets no deadline for an acknowledgement, so one that stays behind waits for unrelated work.
func TestAnAcknowledgementLeavesInTheTurnThatConfirmsIt(t *testing.T) {
	onEachLog(t, func(t *testing.T, external bool) {
		b := newBench(t, 3, func(c *log.Config) { c.Store = external })
		b.run(3 * time.Second)
		registrar := b.registrar()
		m := b.join("m", registrar.id, core.DefaultTTL)
		for range core.DefaultTTL / time.Millisecond {
			b.run(time.Millisecond)
			if acks := registrar.replica.keeper.TakeAcks(); len(acks) > 0 {
				t.Fatalf("at %v the registrar sleeps on %+v", b.now, acks[0].Ack)
			}
		}
		if m.member.Until(b.now) <= b.now {
			t.Error("the member has no lease")
		}
	})
}

func TestALeaderThatClaimsAnotherFenceIsReported(t *testing.T) {
	for offset, want := range []int{0, 1} {
		b, m := led(t)
		token := m.member.Held(b.now)[0].Token
		m.cut = true // the test sends the keepalives of its session
		b.claim(token.Session, core.DefaultTTL, 8, func(*bench, int) []core.Claim {
			return []core.Claim{{Scope: token.Scope, Fence: token.Fence + uint64(offset)}}
		})
		if got := b.recorded(0, core.EventSplitBrain, registry.SplitBrainUnknownClaimant); got != want {
			t.Errorf("a claim %d above the leader's fence caused %d reports, want %d", offset, got, want)
		}
	}
}

// A member that leads very many scopes claims each one only once per round of keepalives.
func TestAClaimThatRecursInEveryRoundIsReported(t *testing.T) {
	b, _ := led(t)
	open := &logpb.Command{RequestId: "open", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "rogue", TtlNs: int64(core.DefaultTTL)}}}
	session := core.SessionID(b.do(open).Session)
	others := &core.Keepalive{Session: session, Claims: make([]core.Claim, core.MaxClaims)}
	b.claim(session, core.DefaultTTL, 8, func(b *bench, _ int) []core.Claim {
		for range core.MaxScopes / core.MaxClaims {
			b.registrar().replica.receiveClaims(others)
		}
		return []core.Claim{{Scope: "x/y", Fence: 7}}
	})
	if got := b.recorded(0, core.EventSplitBrain, registry.SplitBrainUnknownClaimant); got != 1 {
		t.Errorf("%d reports, want 1", got)
	}
}

func TestARequestThatTimedOutCanBeRetried(t *testing.T) {
	b := newBench(t, 3, nil)
	b.run(2 * time.Second)
	n := b.others(b.registrar())[0]
	b.isolate(n.id, true)
	if r := b.doAt(n, coretest.Declare("d", "s")); r.Code != string(core.CodeUnavailable) {
		t.Fatalf("an isolated node answered %v", r)
	}
	if n.replica.requests.byID["d"] != nil {
		t.Error("the request is still pending")
	}
	b.isolate(n.id, false)
	if r := b.doAt(n, coretest.Declare("d", "s")); r.Code != "" {
		t.Errorf("the retry got %v", r)
	}
}

// A turn emits nothing unless the replica has output, so every kind of output must count.
func TestEveryKindOfOutputMakesAReplicaReady(t *testing.T) {
	b := newBench(t, 1, nil)
	b.run(2 * time.Second)
	r := b.registrar().replica
	for name, out := range map[string]Emission{
		"nothing":    {},
		"message":    {Messages: []log.Message{{}}},
		"member":     {Members: []MemberOutput{{}}},
		"record":     {Records: []*core.Record{{}}},
		"request":    {Requests: []RequestDone{{}}},
		"read":       {Reads: []ReadDone{{}}},
		"store call": {Calls: []store.Call{{}}},
		"checkpoint": {Checkpoint: &log.Checkpoint{}},
	} {
		if r.out = out; r.HasReady() != (name != "nothing") {
			t.Errorf("%s: HasReady is %t", name, r.HasReady())
		}
	}
}
