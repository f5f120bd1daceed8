package runqueue

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/store"
)

func TestWaitersGoByPriorityAndThenByArrival(t *testing.T) {
	d := newDatabase(t)
	run, a := d.occupy("s"), d.start("a")
	owners, calls := []*process{a, d.start("b"), d.start("c"), a, d.start("d")}, map[int]*Call{}
	for i, priority := range []int32{-1, 0, 2, 0, 2} {
		r := owners[i].job("s", fmt.Sprint(i))
		r.Stand.GetStand().Priority = priority
		calls[i] = owners[i].watch(r)
	}
	a.run(a.job("unrelated", "k"))
	for _, next := range []int{2, 4, 1, 3, 0} {
		d.finish(run, "")
		p, c := owners[next], calls[next]
		delete(calls, next)
		for i, other := range calls {
			owners[i].want(other, Watch)
		}
		p.Leave(d.now, c, false) // it keeps its place between two requests
		run = p.run(c.r)
		p.publish()
	}
	if len(d.hints) > 0 {
		t.Errorf("tickets remain: %v", d.hints)
	}
}

func TestAWaiterForTheRunningKeyWritesNothingUnlessOthersQueue(t *testing.T) {
	d := newDatabase(t)
	run, a, b := d.occupy("s"), d.start("a"), d.start("b")
	same := a.watch(a.job("s", "first"))
	if a.settle() > 0 || len(d.hints) > 0 {
		t.Fatal("the waiter has written")
	}
	other := b.watch(b.job("s", "second"))
	a.look(same)
	a.publish()
	d.finish(run, "failed")
	b.want(other, Watch)
}

// inLine returns two copies that wait for a vacant scope, and the later one's call.
func inLine(t *testing.T, skew time.Duration) (first, second *process, c *Call) {
	d := newDatabase(t)
	run := d.occupy("s")
	first, second = d.start("a"), d.start("b")
	first.watch(first.job("s", "1"))
	second.skew = skew
	c = second.watch(second.job("s", "2"))
	d.finish(run, "")
	return first, second, c
}

func TestAWaiterKeepsItsPlaceUntilSixSecondsAfterItsDeath(t *testing.T) {
	for _, skew := range []time.Duration{0, time.Hour} {
		first, second, c := inLine(t, skew)
		for range 10 {
			if first.pass(time.Second); first.publish() {
				t.Fatal("tickets are renewed every second")
			}
			first.pass(time.Second)
			first.publish()
			if skew > 0 { // this copy has deleted the first sheet, and trusts one only after seeing it change
				second.fetch()
				first.pass(2 * time.Second)
				first.publish()
			}
			second.want(c, Watch)
		}
		second.pass(6*time.Second - 1)
		second.want(c, Watch)
		second.pass(1)
		second.want(c, Take)
		second.Clear()
		if second.publish(); len(second.hints) > 0 {
			t.Errorf("tickets remain: %v", second.hints)
		}
	}
}

func TestANewcomerDoesNotWaitForOldTickets(t *testing.T) {
	first, _, _ := inLine(t, 0)
	first.pass(6 * time.Second)
	p := first.start("c")
	p.run(p.job("s", "3"))
}

func TestAFailedPublicationIsRepeated(t *testing.T) {
	p, _, _ := inLine(t, 0)
	p.Clear()
	if p.Publication(p.at(), false) == nil || !p.publish() || p.publish() {
		t.Error("the write is not due exactly until the store has accepted it")
	}
}

func TestOnlyTheOldestCallsHaveTickets(t *testing.T) {
	d := newDatabase(t)
	a, b := d.start("a"), d.start("b")
	for i := range 65 {
		run := d.occupy(fmt.Sprint("s", i))
		a.watch(a.job(run.Scope, "k"))
		d.finish(run, "")
	}
	b.want(b.watch(b.job("s63", "k")), Watch)
	b.want(b.watch(b.job("s64", "k")), Take)
}

func TestDamagedTicketsAreDeletedInBatchesAndOtherHintsStay(t *testing.T) {
	p := newDatabase(t).start("a")
	p.hints = []store.Cell{{Name: "j-1"}}
	for i := range maxDropped + 1 {
		p.hints = append(p.hints, store.Cell{Name: fmt.Sprint("w-", i), Value: []byte("{")})
	}
	p.occupy("s")
	if p.watch(p.job("s", "k")); len(p.hints) != 3 || p.hints[0].Name != "j-1" {
		t.Errorf("got %v, want the other hint, one damaged sheet and a new one", p.hints)
	}
}
