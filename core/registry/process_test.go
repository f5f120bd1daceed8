package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestProtocol4DropsNamesAndRefusesTheRest(t *testing.T) {
	s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}, wall: time.Hour}
	s.ok("bootstrap", "activate version=4", "declare s")
	open := s.commandFor(t, "open w process=a stands=custom")
	if r := s.apply(s.g.Compatible(open)); r.Code != "" || open.GetOpenSession().Process != "a" {
		t.Fatal(r, open)
	}
	s.ok("note 1", "cancel 1")
	if r, x := s.last(core.EventElected), s.g.sessions[1]; r.Subject != "" || x.Process != "" || x.ResponsiveSinceNs != 0 {
		t.Errorf("release 0.3 would compute another state than %v and %v", r, x)
	}
	for _, line := range []string{
		"assign s to=w leading=s fence=1", "follow s", "transfer s to=w process=a",
		"cordon w process=a", "cordon label=zone:a", "declare s by=zone spread=1",
	} {
		s.refused(line, core.CodeUnsupported, "version 5")
	}
	s.ok("activate", "cordon w process=session-1")
}

func TestATransferAddressesOneProcess(t *testing.T) {
	s := coordinated(t, "")
	s.refused("transfer s to=w process=c", core.CodeConflict, `"w/c"`)
	s.ok("note 3")
	s.refused("transfer s to=w process=b", core.CodeConflict, "responsive")
	s.ok("open w process=b stands=custom", "transfer s to=w process=b", "transfer s to=w process=a")
	s.wantAsk("s", "")
	s.ok("transfer s to=w process=b")
	s.resign("s")
	if token, _ := s.g.Token("s"); token.Session != 5 {
		t.Errorf("%+v, want the responsive session of that name", token)
	}
}

func TestADrainedProcessHandsOverToItsSibling(t *testing.T) {
	s := coordinated(t, "prepares=1")
	s.ok("close 4", "cordon w process=a drain=1", "resign 3 ready=s")
	s.resign("s")
	s.wantProcess("s", "w/b")
	s.ok("cordon w process=b", "open x stands=global", "note 5")
	for id, want := range map[core.SessionID]string{1: HealthLive, 2: HealthDraining, 3: HealthCordoned, 5: HealthUnresponsive} {
		if got, _ := s.g.Session(id); got.Health() != want {
			t.Errorf("session %d is %s, want %s", id, got.Health(), want)
		}
	}
	if all := s.g.Campaigning([]string{"s", "undeclared"}); len(all) != 2 || s.g.DrainRecord("w") != nil {
		t.Errorf("campaigning: %+v; the member's drain: %v", all, s.g.DrainRecord("w"))
	}
}

func TestTheCordonOfAProcessOutlastsItsSessionForAWhile(t *testing.T) {
	s := newScript(t, "open w process=a stands=custom")
	s.refused("cordon w process=typo", core.CodeNotFound, "w/typo")
	s.ok("cordon w process=a", "declare s", "expire 1", "open w process=a stands=custom", "open w process=a", "close 3")
	s.wall += 2 * core.MaxGone
	scopes := s.g.Scopes()
	if s.g.ExplainVacancies(scopes); scopes[0].Vacancy.Reason != VacantCordoned || s.g.AnyGone() {
		t.Fatalf("%+v; gone: %t", scopes[0], s.g.AnyGone())
	}
	s.ok("close 2")
	if s.g.CollectionDue(int64(s.wall+core.MaxGone-1)) || !s.g.CollectionDue(int64(s.wall+core.MaxGone)) {
		t.Fatal("the cordon is not due after exactly MaxGone")
	}
	s.wall += core.MaxGone
	s.applyUnchecked(&logpb.Command{RequestId: "collect", Kind: &logpb.Command_CollectScopes{CollectScopes: &logpb.CollectScopes{}}})
	if r := s.last(core.EventMemberUncordoned); r.Reason != core.ReasonProcessGone || len(s.g.GroupCordons()) != 0 {
		t.Error(r)
	}
}

func TestCordonsOfGoneProcessesMakeRoom(t *testing.T) {
	s := newScript(t, "open w process=a", "open w process=b", "cordon w process=a", "cordon w process=b")
	for i := range core.MaxGroupCordons - 2 {
		s.ok(fmt.Sprint("cordon label=host:", i))
	}
	s.refused("cordon label=zone:a", core.CodeLimit, "lift a cordon")
	s.ok("close 2")
	s.wall++
	s.ok("close 1", "cordon label=zone:a")
	if d := core.DetailsOf(s.last(core.EventMemberUncordoned)); d.Process != "b" {
		t.Errorf("%+v was removed, want the process that has been gone longest", d)
	}
}
