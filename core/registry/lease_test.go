package registry

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

const testLease = "lease/apps/job"

// submit applies a command of any kind, after a restart from a snapshot if restore is set.
func (s *script) submit(c *logpb.Command, restore bool) *core.Result {
	s.t.Helper()
	if restore {
		s.g = restoreCopy(s.t, s.g)
	}
	c.RequestId, c.Base = fmt.Sprint("lease", s.g.Revision()), s.g.Revision()
	return s.applyUnchecked(c)
}

// leaseWrite returns a write to the current version of the test Lease, by the identity "member/identity".
func (s *script) leaseWrite(action logpb.WriteLease_Action, who string) *logpb.WriteLease {
	member, identity, _ := strings.Cut(who, "/")
	return &logpb.WriteLease{Action: action, Scope: testLease, Version: s.g.Lease(testLease).GetVersion(), Object: fmt.Append(nil, s.g.Revision()),
		MemberId: member, Identity: identity, TtlNs: int64(15 * time.Second)}
}

func (s *script) wantWrite(w *logpb.WriteLease, code core.Code) {
	s.t.Helper()
	if r := s.submit(&logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: w}}, true); r.Code != string(code) {
		s.t.Fatalf("%v: got %v, want code %q", w, r, code)
	}
}

func (s *script) write(action logpb.WriteLease_Action, who string) {
	s.t.Helper()
	s.wantWrite(s.leaseWrite(action, who), core.CodeOK)
}

func (s *script) expireLease() {
	s.t.Helper()
	token, _ := s.g.Token(testLease)
	session, _ := s.g.Session(token.Session)
	s.decideAbout(session, logpb.KeeperDecision_KIND_EXPIRE)
}

// decideAbout applies a decision that the registrar made when the session had the given status.
func (s *script) decideAbout(seen SessionStatus, kind logpb.KeeperDecision_Kind) {
	s.t.Helper()
	decision := &logpb.KeeperDecision{Term: 1, Number: s.g.Revision(), Kind: kind, Session: uint64(seen.ID), Renewals: seen.Renewals}
	s.applyUnchecked(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: decision}})
}

func (s *script) transferLease(to string) *core.Result {
	s.t.Helper()
	return s.submit(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: &logpb.Transfer{Scope: testLease, ToMember: to, Reason: core.AskTransfer}}}, true)
}

const (
	storeLease, takeLease, renewLease = logpb.WriteLease_ACTION_STORE, logpb.WriteLease_ACTION_TAKE, logpb.WriteLease_ACTION_RENEW
	releaseLease, deleteLease         = logpb.WriteLease_ACTION_RELEASE, logpb.WriteLease_ACTION_DELETE
	waitForLease                      = logpb.WriteLease_ACTION_WAIT
)

func TestOnlyOneWriteOfALeaseVersionSucceeds(t *testing.T) {
	s := newScript(t)
	var commands []*logpb.Command
	for _, who := range []string{"m/a", "m/b"} {
		commands = append(commands, &logpb.Command{RequestId: who, Kind: &logpb.Command_WriteLease{WriteLease: s.leaseWrite(takeLease, who)}})
	}
	before := s.g.LeaseVersion()
	out, err := s.g.Apply(s.g.Revision()+1, 1, coretest.MustMarshal(t, &logpb.Entry{Commands: commands}))
	if err != nil || out.Results[0].Code != "" || out.Results[1].Field != "version" {
		t.Fatal(out, err)
	}
	if changes, _ := s.g.LeaseChanges(before, 10); len(changes) != 1 || changes[0].Before != nil || changes[0].After.Holder.GetIdentity() != "a" {
		t.Errorf("a create with a holder is the changes %v", changes)
	}
	s.wantWrite(s.leaseWrite(takeLease, "m/b"), core.CodeConflict)
	s.wantWrite(s.leaseWrite(takeLease, "other/a"), core.CodeConflict)
	late := s.leaseWrite(releaseLease, "")
	s.expireLease()
	s.write(takeLease, "m/b")
	s.wantWrite(late, core.CodeConflict)
	if sessions, _, _ := s.g.Count(); sessions != 1 || s.g.Lease(testLease).Fence != 2 {
		t.Errorf("%d sessions, and the Lease is %v", sessions, s.g.Lease(testLease))
	}
}

func TestARenewalVoidsEarlierDecisions(t *testing.T) {
	s := newScript(t)
	s.write(takeLease, "m/a")
	seen, _ := s.g.Session(1)
	s.decideAbout(seen, logpb.KeeperDecision_KIND_NOTE)
	s.write(renewLease, "")
	for _, kind := range []logpb.KeeperDecision_Kind{logpb.KeeperDecision_KIND_NOTE, logpb.KeeperDecision_KIND_EXPIRE} {
		s.decideAbout(seen, kind)
		if now, live := s.g.Session(1); !live || now.Noted {
			t.Fatalf("after an outdated %v, the session is %+v", kind, now)
		}
	}
}

func TestOnlyAnAcceptedRenewalCounts(t *testing.T) {
	s := newScript(t)
	s.write(takeLease, "old/a")
	stale := s.leaseWrite(renewLease, "")
	s.write(storeLease, "")
	s.wantWrite(stale, core.CodeConflict)
	s.write(waitForLease, "new")
	s.transferLease("new")
	s.wantWrite(s.leaseWrite(renewLease, ""), core.CodeConflict)
	if session, _ := s.g.Session(1); session.Renewals != 1 {
		t.Errorf("the session has %d renewals, want only the write that opened it", session.Renewals)
	}
}

func TestAnExpiryChangesALeaseOnlyUnderProtocol4(t *testing.T) {
	for version, want := range map[uint32]int{version4: 1, version5: 0} {
		s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
		s.ok("bootstrap")
		s.submit(&logpb.Command{Kind: &logpb.Command_ActivateVersion{ActivateVersion: &logpb.ActivateVersion{Version: version}}}, false)
		s.write(takeLease, "m/a")
		if session, _ := s.g.Session(1); (session.Renewals > 0) != (version == version5) {
			t.Errorf("protocol %d: the session has %d renewals", version, session.Renewals)
		}
		before, late := s.g.LeaseVersion(), s.leaseWrite(renewLease, "")
		s.expireLease()
		changes, _ := s.g.LeaseChanges(before, 10)
		if l := s.g.Lease(testLease); len(changes) != want || l.Holder != nil || (l.FormerFence == 1) != (version == version5) {
			t.Errorf("protocol %d: %d changes, and the Lease is %v", version, len(changes), l)
		}
		if r := s.submit(&logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: late}}, true); r.Field != "version" {
			t.Errorf("protocol %d: a late renewal is not told to read again: %v", version, r)
		}
	}
}

func TestAFreeLeaseIsIdleButNotCollected(t *testing.T) {
	s := newScript(t)
	check := func(when string, idle bool) {
		t.Helper()
		s.wall += 2 * core.MaxIdle
		s.submit(&logpb.Command{Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}}, false)
		for _, g := range []*Registry{s.g, restoreCopy(t, s.g)} {
			if g.Lease(testLease) == nil || g.Idle(testLease) != idle || (g.IdleScopes() == 1) != idle || g.CollectionDue(int64(s.wall)) {
				t.Fatalf("%s: the Lease is %v, idle: %t", when, g.Lease(testLease), g.Idle(testLease))
			}
		}
	}
	s.write(storeLease, "")
	check("created", true)
	s.write(takeLease, "m/a")
	check("held", false)
	s.expireLease()
	check("expired", false)
	s.write(takeLease, "m/a")
	s.write(releaseLease, "")
	check("released", true)
}

func TestATransferredLeaseIsReservedForItsSuccessor(t *testing.T) {
	for to, passedOver := range map[string]string{"new": "third/c", "": "old/a"} {
		s := newScript(t)
		s.write(takeLease, "old/a")
		if r := s.transferLease("new"); r.Code != string(core.CodeConflict) {
			t.Fatalf("a transfer to a member that does not wait: %v", r)
		}
		s.write(waitForLease, "new")
		if r := s.transferLease(to); r.Code != "" {
			t.Fatal(r)
		}
		s.wantWrite(s.leaseWrite(renewLease, ""), core.CodeConflict)
		s.wantWrite(s.leaseWrite(takeLease, "new/b"), core.CodeConflict)
		s.expireLease()
		s.wantWrite(s.leaseWrite(takeLease, passedOver), core.CodeConflict)
		free := restoreCopy(t, s.g)
		s.write(takeLease, "new/b")
		s.g, s.wall = free, s.wall+15*time.Second // the successor does not come
		s.write(takeLease, passedOver)
	}
}

func TestADrainMovesALeaseOnlyIfAnotherMemberWaits(t *testing.T) {
	s := newScript(t)
	s.write(takeLease, "old/a")
	s.write(waitForLease, "gone")
	s.wall += 2 * LeaseCandidacy
	s.write(renewLease, "")
	s.submit(&logpb.Command{Kind: &logpb.Command_Cordon{Cordon: &logpb.Cordon{MemberId: "old", Cordoned: true, Drain: true}}}, true)
	s.write(renewLease, "")
	s.write(waitForLease, "new")
	moves, _ := s.g.PlanDrains(0)
	if len(moves) != 1 {
		t.Fatalf("planned %v", moves)
	}
	s.submit(&logpb.Command{Kind: &logpb.Command_Transfer{Transfer: moves[0]}}, true)
	s.wantWrite(s.leaseWrite(renewLease, ""), core.CodeConflict)
	s.write(releaseLease, "")
	s.wantWrite(s.leaseWrite(takeLease, "old/a"), core.CodeConflict)
	s.write(takeLease, "new/b")
}

func TestALeaseCannotBeTakenWhileLostLeasesMayLast(t *testing.T) {
	s := newScript(t)
	s.write(takeLease, "m/a")
	before := s.g.LeaseVersion()
	s.g.Relocate(Relocation{JumpTo: JumpAhead})
	if _, kept := s.g.LeaseChanges(before, 1); kept || s.g.Lease(testLease).Version <= JumpAhead {
		t.Errorf("after a jump, a watch resumes: %t, and the Lease is %v", kept, s.g.Lease(testLease))
	}
	s.wantWrite(s.leaseWrite(takeLease, "m/b"), core.CodeConflict)
}

func TestALeaseRemembersABoundedListOfHolders(t *testing.T) {
	s := newScript(t)
	for i := range 2 * maxLeaseHolders {
		s.write(takeLease, fmt.Sprint("m/", i))
		s.write(deleteLease, "")
	}
	s.write(storeLease, "")
	if all := s.g.Lease(testLease).Holders; len(all) != maxLeaseHolders || all[0].MemberId != "" || all[1].MemberId != "m" {
		t.Errorf("the holders are %v", all)
	}
}

func TestLeasesFromBeforeProtocol4AreAdopted(t *testing.T) {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
	s.ok("bootstrap")
	open := sessionFor(s.leaseWrite(takeLease, "m/a"))
	open.Stands = []*logpb.Stand{{Selector: &logpb.Selector{Id: testLease, Kind: leaseKind}, Declare: true}}
	s.submit(&logpb.Command{Kind: &logpb.Command_OpenSession{OpenSession: open}}, true)
	s.wantWrite(s.leaseWrite(renewLease, ""), core.CodeUnsupported)
	if s.g.Lease(testLease) != nil || s.g.Snapshot().LeaseVersion != 0 {
		t.Fatal("the state has fields that older builds do not know")
	}
	s.ok("activate")
	s.write(renewLease, "")
	if l := s.g.Lease(testLease); l.Holder.GetIdentity() != "a" || l.Fence != 1 {
		t.Errorf("the Lease is %v", l)
	}
}

func TestLeasesCountAgainstTheQuotaAndTheirChangesAreBounded(t *testing.T) {
	s := newScript(t)
	first, large := s.g.LeaseVersion(), make([]byte, MaxLeaseObject)
	for i := 0; ; i++ {
		w := &logpb.WriteLease{Action: storeLease, Scope: fmt.Sprint(testLease, i), Object: large}
		r := s.submit(&logpb.Command{Quota: &logpb.Quota{MemberId: "m", Scopes: 100}, Kind: &logpb.Command_WriteLease{WriteLease: w}}, false)
		if fits := (i+1)*MaxLeaseObject < minScopeQuotaBytes; fits != (r.Code == "") {
			t.Fatalf("Lease %d: %v", i, r)
		} else if !fits {
			break
		}
	}
	for i := range maxLeaseChangeBytes / MaxLeaseObject {
		w := s.leaseWrite(storeLease, "")
		w.Object = large[i%2:]
		s.submit(&logpb.Command{Kind: &logpb.Command_WriteLease{WriteLease: w}}, false)
	}
	if _, kept := s.g.LeaseChanges(first, 1); kept {
		t.Error("all changes are kept")
	}
	if changes, kept := s.g.LeaseChanges(s.g.LeaseVersion()-3, 10); !kept || len(changes) != 3 {
		t.Errorf("%d of the last 3 changes are kept", len(changes))
	}
}
