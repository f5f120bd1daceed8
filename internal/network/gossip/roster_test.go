package gossip

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/nodepb"
)

// register is a roster on a clock of the test's.
type register struct {
	*roster
	t   *testing.T
	now time.Time
}

func newRegister(t *testing.T) *register {
	r := &register{t: t, now: time.Unix(1000, 0)}
	o := options("me", "")
	o.MinMeshVersion, o.WatchPeriod = "1", time.Second
	r.roster = newRoster(&o, &counts{}, func() time.Time { return r.now })
	return r
}

func profileOf(life uint64) *nodepb.Profile {
	return &nodepb.Profile{ClusterId: "demo", Role: "node", MeshVersion: "1.0", Life: life}
}

// told drains the news, as text.
func (r *register) told() string {
	var all string
	for news, ok := r.next(); ok; news, ok = r.next() {
		all += fmt.Sprintf("%s:%s", news.MemberID, news.Health)
		if news.Unsupported {
			all += "!"
		}
		all += " "
	}
	return all
}

func (r *register) expect(want string) {
	r.t.Helper()
	if got := r.told(); got != want {
		r.t.Errorf("told %q, want %q", got, want)
	}
}

func TestOnlyChangesAreTold(t *testing.T) {
	r := newRegister(t)
	r.joined("a", "h:1", profileOf(1))
	r.expect("a:alive ")
	r.joined("a", "h:1", profileOf(1))
	r.answered("a")
	r.expect("")
	r.suspect("a", 1)
	r.suspect("a", 1)
	r.expect("a:suspect ")
	r.suspect("a", 1)
	r.answered("a")
	r.gone("a")
	r.expect("a:dead ") // what was overtaken is not told
	r.answered("a")     // memberlist says when it is back
	r.expect("")
	r.joined("a", "h:1", profileOf(2))
	r.gone("nobody")
	r.suspect("nobody", 1)
	r.expect("a:alive ")
	old := profileOf(2)
	old.MeshVersion = "0.9"
	r.joined("a", "h:1", old)
	r.expect("a:alive! ")
	r.joined("a", "h:1", profileOf(2))
	r.expect("a:alive ")
}

// A farewell counts whichever way round it and memberlist's message arrive, and only for the life
// that said it.
func TestFarewell(t *testing.T) {
	for name, arrive := range map[string]func(r *register){
		"before": func(r *register) { r.leaves("a", 1); r.gone("a") },
		"after":  func(r *register) { r.gone("a"); r.leaves("a", 1) },
	} {
		r := newRegister(t)
		r.joined("a", "h:1", profileOf(1))
		r.told()
		arrive(r)
		r.expect("a:left ")
		if err := r.admit("a", profileOf(1)); !errors.Is(err, errEnded) {
			t.Errorf("%s: the life that ended is admitted: %v", name, err)
		}
		if err := r.admit("a", profileOf(2)); err != nil {
			t.Errorf("%s: the next life: %v", name, err)
		}
		r.joined("a", "h:1", profileOf(2))
		r.leaves("a", 1)
		r.expect("a:alive ")
	}
}

func TestRosterIsBounded(t *testing.T) {
	r := newRegister(t)
	for i := range maxMembers {
		id := fmt.Sprint("m", i)
		if err := r.admit(id, profileOf(1)); err != nil {
			t.Fatal(err)
		}
		r.joined(id, "h:1", profileOf(1))
	}
	r.told()
	if err := r.admit("more", profileOf(1)); !errors.Is(err, errFull) {
		t.Errorf("one more: %v", err)
	}
	if err := r.admit("m3", profileOf(2)); err != nil {
		t.Errorf("one that is known: %v", err)
	}
	r.gone("m5")
	r.gone("m5")
	r.suspect("m6", 1)
	if c := r.census(); c[core.HealthAlive] != maxMembers-2 || c[core.HealthSuspect] != 1 || c[core.HealthDead] != 1 {
		t.Errorf("%v", c)
	}
	r.told()
	if err := r.admit("more", profileOf(1)); !errors.Is(err, errFull) {
		t.Errorf("memberlist still keeps the one that is gone: %v", err)
	}
	r.now = r.now.Add(2 * gossipToGone)
	if err := r.admit("more", profileOf(1)); err != nil {
		t.Errorf("one has been gone for long: %v", err)
	}
	r.expect("m5:unknown ")
}

func TestTheGoneAreForgotten(t *testing.T) {
	r := newRegister(t)
	r.joined("a", "h:1", profileOf(1))
	r.joined("b", "h:2", profileOf(1))
	r.gone("a")
	r.now = r.now.Add(keepGone - 1)
	r.expire()
	r.expect("a:dead b:alive ")
	r.now = r.now.Add(1)
	r.expire()
	r.expect("a:unknown ")
	if peers := r.where(func(*record) bool { return true }); len(peers) != 1 || peers[0].ID != "b" {
		t.Errorf("%+v", peers)
	}
	if err := r.admit("b", &nodepb.Profile{ClusterId: "other"}); !errors.Is(err, errCluster) {
		t.Errorf("of another cluster: %v", err)
	}
}
