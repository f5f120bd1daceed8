package apply_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/apply"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
	"github.com/omnirelay/leadership/core/registry/internal/rule"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

const testLease = "lease/apps/job"

// submit applies a command of any kind, after a restart from a snapshot if restore is set.
func submit(s *registrytest.Script, c *logpb.Command, restore bool) *core.Result {
	s.T.Helper()
	if restore {
		s.Reg = registrytest.RestoreCopy(s.T, s.Reg)
	}
	c.RequestId, c.Base = fmt.Sprint("lease", s.Reg.Revision()), s.Reg.Revision()
	return s.ApplyUnchecked(c)
}

// leaseWrite returns a write to the current version of the test Lease, by the identity "member/identity".
func leaseWrite(s *registrytest.Script, action logpb.WriteLease_Action, who string) *logpb.WriteLease {
	member, identity, _ := strings.Cut(who, "/")
	return &logpb.WriteLease{Action: action, Scope: testLease, Version: s.Reg.Lease(testLease).GetVersion(), Object: fmt.Append(nil, s.Reg.Revision()),
		MemberId: member, Identity: identity, TtlNs: int64(15 * time.Second)}
}

func wantWrite(s *registrytest.Script, w *logpb.WriteLease, code core.Code) {
	s.T.Helper()
	if r := submit(s, &logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: w}}, true); r.Code != string(code) {
		s.T.Fatalf("%v: got %v, want code %q", w, r, code)
	}
}

func write(s *registrytest.Script, action logpb.WriteLease_Action, who string) {
	s.T.Helper()
	wantWrite(s, leaseWrite(s, action, who), core.CodeOK)
}

func expireLease(s *registrytest.Script) {
	s.T.Helper()
	token, _ := s.Reg.Token(testLease)
	session, _ := s.Reg.Session(token.Session)
	decideAbout(s, session, logpb.KeeperDecision_KIND_EXPIRE)
}

// decideAbout applies a decision that the registrar made when the session had the given status.
func decideAbout(s *registrytest.Script, seen registry.SessionStatus, kind logpb.KeeperDecision_Kind) {
	s.T.Helper()
	decision := &logpb.KeeperDecision{Term: 1, Number: s.Reg.Revision(), Kind: kind, Session: uint64(seen.ID), Renewals: seen.Renewals}
	s.ApplyUnchecked(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: decision}})
}

func transferLease(s *registrytest.Script, to string) *core.Result {
	s.T.Helper()
	return submit(s, &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: testLease, ToMember: to, Reason: core.AskTransfer}}}, true)
}

const (
	storeLease, takeLease, renewLease = logpb.WriteLease_ACTION_STORE, logpb.WriteLease_ACTION_TAKE, logpb.WriteLease_ACTION_RENEW
	releaseLease, deleteLease         = logpb.WriteLease_ACTION_RELEASE, logpb.WriteLease_ACTION_DELETE
	waitForLease                      = logpb.WriteLease_ACTION_WAIT
)

func TestOnlyOneWriteOfALeaseVersionSucceeds(t *testing.T) {
	s := registrytest.NewScript(t)
	var commands []*logpb.Command
	for _, who := range []string{"m/a", "m/b"} {
		commands = append(commands, &logpb.Command{RequestId: who, Kind: &logpb.Command_WriteLease{WriteLease: leaseWrite(s, takeLease, who)}})
	}
	before := s.Reg.LeaseVersion()
	out, err := s.Reg.Apply(s.Reg.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: commands}))
	if err != nil || out.Results[0].Code != "" || out.Results[1].Field != "version" {
		t.Fatal(out, err)
	}
	if changes, _ := s.Reg.LeaseChanges(before, 10); len(changes) != 1 || changes[0].Before != nil || changes[0].After.Holder.GetIdentity() != "a" {
		t.Errorf("a create with a holder is the changes %v", changes)
	}
	wantWrite(s, leaseWrite(s, takeLease, "m/b"), core.CodeConflict)
	wantWrite(s, leaseWrite(s, takeLease, "other/a"), core.CodeConflict)
	late := leaseWrite(s, releaseLease, "")
	expireLease(s)
	write(s, takeLease, "m/b")
	wantWrite(s, late, core.CodeConflict)
	if sessions, _, _ := s.Reg.Count(); sessions != 1 || s.Reg.Lease(testLease).Fence != 2 {
		t.Errorf("%d sessions, and the Lease is %v", sessions, s.Reg.Lease(testLease))
	}
}

func TestARenewalVoidsEarlierDecisions(t *testing.T) {
	s := registrytest.NewScript(t)
	write(s, takeLease, "m/a")
	seen, _ := s.Reg.Session(1)
	decideAbout(s, seen, logpb.KeeperDecision_KIND_NOTE)
	write(s, renewLease, "")
	for _, kind := range []logpb.KeeperDecision_Kind{logpb.KeeperDecision_KIND_NOTE, logpb.KeeperDecision_KIND_EXPIRE} {
		decideAbout(s, seen, kind)
		if now, live := s.Reg.Session(1); !live || now.Noted {
			t.Fatalf("after an outdated %v, the session is %+v", kind, now)
		}
	}
}

func TestOnlyAnAcceptedRenewalCounts(t *testing.T) {
	s := registrytest.NewScript(t)
	write(s, takeLease, "old/a")
	stale := leaseWrite(s, renewLease, "")
	write(s, storeLease, "")
	wantWrite(s, stale, core.CodeConflict)
	write(s, waitForLease, "new")
	transferLease(s, "new")
	wantWrite(s, leaseWrite(s, renewLease, ""), core.CodeConflict)
	if session, _ := s.Reg.Session(1); session.Renewals != 1 {
		t.Errorf("the session has %d renewals, want only the write that opened it", session.Renewals)
	}
}

func TestAnExpiryChangesALeaseOnlyUnderProtocol4(t *testing.T) {
	for version, want := range map[uint32]int{rule.Protocol4: 1, rule.Protocol5: 0} {
		s := &registrytest.Script{T: t, Story: registrytest.Story{Reg: registry.New(0), Term: 1}}
		s.OK("bootstrap")
		submit(s, &logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: version}}}, false)
		write(s, takeLease, "m/a")
		if session, _ := s.Reg.Session(1); (session.Renewals > 0) != (version == rule.Protocol5) {
			t.Errorf("protocol %d: the session has %d renewals", version, session.Renewals)
		}
		before, late := s.Reg.LeaseVersion(), leaseWrite(s, renewLease, "")
		expireLease(s)
		changes, _ := s.Reg.LeaseChanges(before, 10)
		if l := s.Reg.Lease(testLease); len(changes) != want || l.Holder != nil || (l.FormerFence == 1) != (version == rule.Protocol5) {
			t.Errorf("protocol %d: %d changes, and the Lease is %v", version, len(changes), l)
		}
		if r := submit(s, &logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: late}}, true); r.Field != "version" {
			t.Errorf("protocol %d: a late renewal is not told to read again: %v", version, r)
		}
	}
}

func TestAFreeLeaseIsIdleButNotCollected(t *testing.T) {
	s := registrytest.NewScript(t)
	check := func(when string, idle bool) {
		t.Helper()
		s.Wall += 2 * core.MaxIdle
		submit(s, &logpb.Command{Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}}, false)
		for _, g := range []*registry.Registry{s.Reg, registrytest.RestoreCopy(t, s.Reg)} {
			if g.Lease(testLease) == nil || g.Idle(testLease) != idle || (g.IdleScopes() == 1) != idle || g.CollectionDue(int64(s.Wall)) {
				t.Fatalf("%s: the Lease is %v, idle: %t", when, g.Lease(testLease), g.Idle(testLease))
			}
		}
	}
	write(s, storeLease, "")
	check("created", true)
	write(s, takeLease, "m/a")
	check("held", false)
	expireLease(s)
	check("expired", false)
	write(s, takeLease, "m/a")
	write(s, releaseLease, "")
	check("released", true)
}

func TestATransferredLeaseIsReservedForItsSuccessor(t *testing.T) {
	for to, passedOver := range map[string]string{"new": "third/c", "": "old/a"} {
		s := registrytest.NewScript(t)
		write(s, takeLease, "old/a")
		if r := transferLease(s, "new"); r.Code != string(core.CodeConflict) {
			t.Fatalf("a transfer to a member that does not wait: %v", r)
		}
		write(s, waitForLease, "new")
		if r := transferLease(s, to); r.Code != "" {
			t.Fatal(r)
		}
		wantWrite(s, leaseWrite(s, renewLease, ""), core.CodeConflict)
		wantWrite(s, leaseWrite(s, takeLease, "new/b"), core.CodeConflict)
		expireLease(s)
		wantWrite(s, leaseWrite(s, takeLease, passedOver), core.CodeConflict)
		free := registrytest.RestoreCopy(t, s.Reg)
		write(s, takeLease, "new/b")
		s.Reg, s.Wall = free, s.Wall+15*time.Second // the successor does not come
		write(s, takeLease, passedOver)
	}
}

func TestADrainMovesALeaseOnlyIfAnotherMemberWaits(t *testing.T) {
	s := registrytest.NewScript(t)
	write(s, takeLease, "old/a")
	write(s, waitForLease, "gone")
	s.Wall += 2 * registry.LeaseCandidacy
	write(s, renewLease, "")
	submit(s, &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "old", Cordoned: true, Drain: true}}}, true)
	write(s, renewLease, "")
	write(s, waitForLease, "new")
	moves, _ := s.Reg.PlanDrains(0)
	if len(moves) != 1 {
		t.Fatalf("planned %v", moves)
	}
	submit(s, &logpb.Command{Kind: &logpb.Command_Transfer{Transfer: moves[0]}}, true)
	wantWrite(s, leaseWrite(s, renewLease, ""), core.CodeConflict)
	write(s, releaseLease, "")
	wantWrite(s, leaseWrite(s, takeLease, "old/a"), core.CodeConflict)
	write(s, takeLease, "new/b")
}

func TestALeaseCannotBeTakenWhileLostLeasesMayLast(t *testing.T) {
	s := registrytest.NewScript(t)
	write(s, takeLease, "m/a")
	before := s.Reg.LeaseVersion()
	s.Reg.Relocate(registry.Relocation{JumpTo: registry.JumpAhead})
	if _, kept := s.Reg.LeaseChanges(before, 1); kept || s.Reg.Lease(testLease).Version <= registry.JumpAhead {
		t.Errorf("after a jump, a watch resumes: %t, and the Lease is %v", kept, s.Reg.Lease(testLease))
	}
	wantWrite(s, leaseWrite(s, takeLease, "m/b"), core.CodeConflict)
}

func TestALeaseRemembersABoundedListOfHolders(t *testing.T) {
	s := registrytest.NewScript(t)
	for i := range 2 * apply.MaxLeaseHolders {
		write(s, takeLease, fmt.Sprint("m/", i))
		write(s, deleteLease, "")
	}
	write(s, storeLease, "")
	if all := s.Reg.Lease(testLease).Holders; len(all) != apply.MaxLeaseHolders || all[0].MemberId != "" || all[1].MemberId != "m" {
		t.Errorf("the holders are %v", all)
	}
}

func TestLeasesFromBeforeProtocol4AreAdopted(t *testing.T) {
	s := &registrytest.Script{T: t, Story: registrytest.Story{Reg: registry.New(0), Term: 1}}
	s.OK("bootstrap")
	open := tables.ElectorSession(leaseWrite(s, takeLease, "m/a"))
	open.Stands = []*logpb.Stand{{Selector: &logpb.Selector{Id: testLease, Kind: tables.LeaseKind}, Declare: true}}
	submit(s, &logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: open}}, true)
	wantWrite(s, leaseWrite(s, renewLease, ""), core.CodeUnsupported)
	if s.Reg.Lease(testLease) != nil || s.Reg.Snapshot().LeaseVersion != 0 {
		t.Fatal("the state has fields that older builds do not know")
	}
	s.OK("activate")
	write(s, renewLease, "")
	if l := s.Reg.Lease(testLease); l.Holder.GetIdentity() != "a" || l.Fence != 1 {
		t.Errorf("the Lease is %v", l)
	}
}

func TestLeasesCountAgainstTheQuotaAndTheirChangesAreBounded(t *testing.T) {
	s := registrytest.NewScript(t)
	first, large := s.Reg.LeaseVersion(), make([]byte, registry.MaxLeaseObject)
	for i := 0; ; i++ {
		w := &logpb.WriteLease{Action: storeLease, Scope: fmt.Sprint(testLease, i), Object: large}
		r := submit(s, &logpb.Command{Quota: &logpb.Quota{MemberId: "m", Scopes: 100}, Kind: &logpb.Command_WriteLease{WriteLease: w}}, false)
		if fits := (i+1)*registry.MaxLeaseObject < apply.MinScopeQuotaBytes; fits != (r.Code == "") {
			t.Fatalf("Lease %d: %v", i, r)
		} else if !fits {
			break
		}
	}
	for i := range tables.MaxLeaseChangeBytes / registry.MaxLeaseObject {
		w := leaseWrite(s, storeLease, "")
		w.Object = large[i%2:]
		submit(s, &logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: w}}, false)
	}
	if _, kept := s.Reg.LeaseChanges(first, 1); kept {
		t.Error("all changes are kept")
	}
	if changes, kept := s.Reg.LeaseChanges(s.Reg.LeaseVersion()-3, 10); !kept || len(changes) != 3 {
		t.Errorf("%d of the last 3 changes are kept", len(changes))
	}
}
