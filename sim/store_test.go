package sim

import (
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	corestore "github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/sim/check"
)

// benchStore returns a world with a store that runs only as far as a test lets it. Its
// replicas are up, have attested the empty store, and do nothing else.
func benchStore(t *testing.T) (*World, *replica) {
	t.Helper()
	w := newWorld(Options{Seed: 1, Scenario: named(t, "steady"), Log: LogCAS})
	for _, r := range w.replicas {
		r.Up = true
		r.client.restart()
		w.store.main().do(&corestore.Call{Attest: &corestore.Attest{Identity: w.store.main().Identity, Node: r.id}})
	}
	return w, w.replicas[0]
}

// pass runs the world for d.
func pass(w *World, d time.Duration) {
	w.RunTo(w.Now + int64(d))
}

// appendCall returns the append that follows the log on the primary.
func appendCall(w *World, id uint64, term uint64) *corestore.Call {
	v := w.store.main()
	at, lead := v.position(), v.lead()
	e := &corestore.Entry{Index: at.Last + 1, Term: term, Chain: corestore.ChainEntry(lead.GetChain(), at.Last+1, term, nil)}
	return &corestore.Call{ID: id, Timeout: 600 * ms, Append: &corestore.Append{Guard: at, Entries: []*corestore.Entry{e}, Lead: &corestore.Lead{
		Schema: corestore.Schema, ClusterId: "sim", Term: term, Holder: 1, Last: e.Index, Chain: e.Chain, AppendId: []byte{byte(id)}, Identity: v.Identity,
	}}}
}

// answer returns the only answer that the replica got to a call.
func answer(t *testing.T, r *replica, id uint64) *corestore.Reply {
	t.Helper()
	var found *corestore.Reply
	for _, in := range r.inbox {
		if in.Store != nil && in.Store.ID == id {
			if found != nil {
				t.Fatalf("call %d was answered twice", id)
			}
			found = in.Store
		}
	}
	if found == nil {
		t.Fatalf("call %d was not answered", id)
	}
	return found
}

func TestStoreExecutesLateWhatItsCallerGaveUp(t *testing.T) {
	w, r := benchStore(t)
	w.store.pause(2 * sec)
	r.call(appendCall(w, 1, 1))
	pass(w, sec)
	if a := answer(t, r, 1); a.Status != corestore.Failed || w.store.main().position().Last != 0 {
		t.Fatalf("%+v, log at %+v", a, w.store.main().position())
	}
	pass(w, 2*sec)
	if answer(t, r, 1); w.store.main().position().Last != 1 {
		t.Error("the call never took effect")
	}
}

func TestStoreRestartKeepsAllAndChangesItsIdentity(t *testing.T) {
	w, r := benchStore(t)
	r.call(appendCall(w, 1, 1))
	pass(w, 100*ms)
	had := w.store.main().Identity
	w.store.crash(500 * ms)
	r.call(appendCall(w, 2, 1))
	pass(w, 700*ms)
	if a := answer(t, r, 2); a.Status != corestore.Failed {
		t.Errorf("while it was down: %+v", a)
	}
	if v := w.store.main(); !v.up || v.Identity == had || v.position().Last != 1 {
		t.Errorf("back as %s at %+v", v.Identity, v.position())
	}
}

func TestStoreFailOverLosesTheLatestAndLeavesTheOldOne(t *testing.T) {
	w, r := benchStore(t)
	for id := uint64(1); id <= 5; id++ {
		r.call(appendCall(w, id, 1))
		pass(w, 100*ms)
	}
	old := w.store.main()
	w.store.failOver(2, 100*sec)
	if got := w.store.main().position().Last; got != 3 || !w.store.lossy {
		t.Fatalf("the new one ends at %d, lossy %v", got, w.store.lossy)
	}
	if !old.up {
		old.up = true // with this seed the old server stopped at once
	}
	r.client.toOldStore = true
	r.call(&corestore.Call{ID: 9, Timeout: sec, Confirm: &corestore.Confirm{}})
	pass(w, 50*ms)
	if a := answer(t, r, 9); a.Identity != old.Identity || a.Lead.Last != 5 {
		t.Errorf("a client that was left behind: %+v", a)
	}
}

// A store that leaves entries out of a fetch breaks its contract: the service must stop, and
// say why.
func TestAStoreThatSkipsEntriesStopsTheService(t *testing.T) {
	for seed := uint64(1); seed <= 10; seed++ {
		s := named(t, "crashes")
		w := newWorld(Options{Seed: seed, Scenario: s, Log: LogCAS})
		w.store.skip = 100
		for _, v := range w.play().Violations {
			if v.Property == check.NoPanicProperty && strings.Contains(v.Text, "does not follow") {
				return
			}
			t.Errorf("seed %d: %v", seed, v)
		}
	}
	t.Error("nobody noticed")
}

func TestStoreCutsAndLosses(t *testing.T) {
	w, r := benchStore(t)
	w.nemesis.cutLinks([][2]endpoint{{w.store.main().at, r.at}}, 2*sec) // its answers are lost
	r.call(appendCall(w, 1, 1))
	pass(w, sec)
	if a := answer(t, r, 1); a.Status != corestore.Failed || w.store.main().position().Last != 1 {
		t.Errorf("an answer cut off: %+v", a)
	}
	pass(w, 2*sec)
	w.store.loseCalls = 1000
	r.call(appendCall(w, 2, 1))
	pass(w, sec)
	if a := answer(t, r, 2); a.Status != corestore.Failed || w.store.main().position().Last != 1 {
		t.Errorf("a lost call: %+v", a)
	}
	w.store.loseCalls, w.store.repeat = 0, 1000
	r.call(appendCall(w, 3, 1))
	pass(w, sec)
	if a := answer(t, r, 3); a.Status != corestore.OK || w.store.main().position().Last != 2 {
		t.Errorf("a call executed twice: %+v", a)
	}
}

func TestTheFenceIsJumpedAndTheServiceGoesOn(t *testing.T) {
	jumps, elections := 0, 0
	for seed := uint64(1); seed <= 4; seed++ {
		r := Run(Options{Seed: seed, Scenario: named(t, "store-lost-writes"), Log: LogCAS})
		for _, v := range r.Violations {
			t.Errorf("seed %d: %v", seed, v)
		}
		jumps += r.Stats.Jumps
		elections += r.Stats.Elections[core.ReasonMoved]
	}
	if jumps == 0 || elections == 0 {
		t.Errorf("%d jumps, %d elections after them", jumps, elections)
	}
}

func TestAMarkThatGoesBackIsNoticed(t *testing.T) {
	for name, tt := range map[string]struct {
		next *corestore.Mark
		want int
	}{
		"on":                  {&corestore.Mark{Index: 8, Term: 3, NextFence: 5}, 0},
		"back":                {&corestore.Mark{Index: 6, Term: 3, NextFence: 5}, 1},
		"a lower fence":       {&corestore.Mark{Index: 7, Term: 3, NextFence: 4}, 1},
		"a new log":           {&corestore.Mark{Generation: 1, NextFence: 5}, 0},
		"a new log, no fence": {&corestore.Mark{Generation: 1}, 1},
	} {
		t.Run(name, func(t *testing.T) {
			w, r := benchStore(t)
			r.disk.apply(&log.Batch{Mark: &corestore.Mark{Index: 7, Term: 3, NextFence: 5}})
			r.disk.apply(&log.Batch{Mark: tt.next})
			if len(w.checks.violations) != tt.want {
				t.Errorf("violations: %v", w.checks.violations)
			}
		})
	}
}
