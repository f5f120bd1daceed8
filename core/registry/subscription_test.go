package registry_test

import (
	"bytes"
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

// reader follows a stream like a client: it keeps the last cursor, may lose its connection at any
// time, and resumes.
type reader struct {
	filter  registry.Filter
	s       *registry.Subscription
	cursor  *core.Cursor
	leaders map[string]uint64 // scope to fence
	partial bool              // within a snapshot
	next    int               // index of the first record it has not seen
}

// streamMachine feeds a registry with a short history to readers of different speeds. A reader
// that is up to date must know exactly the current leaders, and must have seen every record since
// its snapshot once.
type streamMachine struct {
	*registryMachine
	all     []*core.Record // every record ever made
	readers []*reader
}

func TestAnyStreamReplaysToTheState(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		m := &streamMachine{registryMachine: &registryMachine{g: registry.New(0), term: 1}}
		registrytest.Machine(m.g).History.Limit = rapid.IntRange(1, 30).Draw(t, "records kept")
		for _, scope := range []string{"", "", "s", core.GlobalControl} {
			m.readers = append(m.readers, &reader{filter: registry.Filter{Scope: scope}, s: registry.NewSubscription(registry.Filter{Scope: scope}, nil)})
		}
		t.Repeat(map[string]func(*rapid.T){
			"entry": m.feed, "entry more": m.feed, "entry most": m.feed,
			"poll": m.poll, "poll more": m.poll,
			"reconnect": m.reconnect,
			"restore":   m.restore,
			"":          m.lookUp,
		})
		for _, r := range m.readers {
			m.read(t, r, 1000)
			m.caughtUp(t, r)
		}
	})
}

func (m *streamMachine) feed(t *rapid.T) {
	e := &logpb.Entry{}
	for range rapid.IntRange(0, 4).Draw(t, "commands") {
		e.Commands = append(e.Commands, m.command(t))
	}
	out, err := m.g.Apply(registrytest.Machine(m.g).State.Revision+1, m.term, coretest.Must(proto.Marshal(e)))
	if err != nil {
		t.Fatal(err)
	}
	m.all = append(m.all, out.Records...)
}

func (m *streamMachine) restore(t *rapid.T) {
	limit := registrytest.Machine(m.g).History.Limit
	restored, err := registry.Restore(m.g.Snapshot(), 0)
	if err != nil {
		t.Fatal(err)
	}
	registrytest.Machine(restored).History.Limit = limit
	m.g = restored
}

func (m *streamMachine) someReader(t *rapid.T) *reader {
	return rapid.SampledFrom(m.readers).Draw(t, "reader")
}

func (m *streamMachine) reconnect(t *rapid.T) {
	r := m.someReader(t)
	if r.partial {
		r.cursor, r.partial = nil, false // stopped within a snapshot, so it starts over
	}
	if r.cursor != nil { // clients store the cursor as text
		c, err := core.ParseCursor(r.cursor.String())
		if err != nil {
			t.Fatal(err)
		}
		r.cursor = &c
	}
	r.s = registry.NewSubscription(r.filter, r.cursor)
}

func (m *streamMachine) poll(t *rapid.T) {
	m.read(t, m.someReader(t), rapid.IntRange(1, 5).Draw(t, "items"))
}

func (m *streamMachine) read(t *rapid.T, r *reader, limit int) {
	items := r.s.Poll(m.g, limit)
	if len(items) > limit {
		t.Fatalf("%d items of at most %d", len(items), limit)
	}
	for i := range items {
		m.take(t, r, &items[i])
	}
	if len(items) < limit {
		m.caughtUp(t, r)
	}
}

func (m *streamMachine) take(t *rapid.T, r *reader, item *registry.StreamItem) {
	switch {
	case item.Kind == core.EventObserved && item.Reason == core.ReasonResync:
		r.cursor = nil
		r.leaders, r.partial = map[string]uint64{}, true
	case item.Kind == core.EventSnapshot:
		if !r.partial {
			r.leaders, r.partial = map[string]uint64{}, true
		}
		r.leaders[item.Token.Scope] = item.Token.Fence
	case item.Kind == core.EventObserved && item.Reason == core.ReasonSnapshotEnd:
		if !r.partial {
			r.leaders = map[string]uint64{}
		}
		r.partial, r.cursor = false, &core.Cursor{Revision: item.Cursor.Revision, Ordinal: item.Cursor.Ordinal}
		for r.next = 0; r.next < len(m.all) && core.CursorOf(m.all[r.next]).Compare(item.Cursor) <= 0; r.next++ {
		}
	default:
		m.takeEvent(t, r, item)
	}
}

// takeEvent fails unless the event is the next record that passes the filter.
func (m *streamMachine) takeEvent(t *rapid.T, r *reader, item *registry.StreamItem) {
	for r.next < len(m.all) && !r.filter.Admits(m.all[r.next].Scope) {
		r.next++
	}
	if r.partial || r.next >= len(m.all) || m.all[r.next].Seq != item.Record.Seq {
		t.Fatalf("was told %s out of turn", coretest.Record(item.Record))
	}
	r.next++
	if r.cursor != nil && item.Cursor.Compare(*r.cursor) <= 0 {
		t.Fatalf("cursor %v after %v", item.Cursor, *r.cursor)
	}
	r.cursor = &core.Cursor{Revision: item.Cursor.Revision, Ordinal: item.Cursor.Ordinal}
	switch k := core.EventKind(item.Record.Kind); {
	case k == core.EventElected:
		r.leaders[item.Record.Scope] = item.Record.Fence
	case k.EndsLeadership():
		delete(r.leaders, item.Record.Scope)
	}
}

// caughtUp fails unless the reader knows exactly the current leaders.
func (m *streamMachine) caughtUp(t *rapid.T, r *reader) {
	want := map[string]uint64{}
	for _, tok := range m.g.Tokens() {
		if r.filter.Admits(tok.Scope) {
			want[tok.Scope] = tok.Fence
		}
	}
	if r.partial || !maps.Equal(want, r.leaders) {
		t.Fatalf("a reader of %q knows %v, the registry %v; within a snapshot: %v", r.filter.Scope, r.leaders, want, r.partial)
	}
}

// lookUp fails unless the history holds the newest records and finds them from every position.
func (m *streamMachine) lookUp(t *rapid.T) {
	h := m.g.History()
	if want := min(len(m.all), registrytest.Machine(m.g).History.Limit); h.Len() != want {
		t.Fatalf("%d records are kept of %d, the limit is %d", h.Len(), len(m.all), registrytest.Machine(m.g).History.Limit)
	}
	for seq := range uint64(len(m.all) + 2) {
		records, ok := h.AfterSeq(seq, 3)
		kept := int(seq) >= len(m.all)-registrytest.Machine(m.g).History.Limit
		if ok != kept {
			t.Fatalf("after %d of %d with %d kept: %v", seq, len(m.all), registrytest.Machine(m.g).History.Limit, ok)
		}
		if want := m.all[min(int(seq), len(m.all)):]; ok {
			m.sameRecords(t, records, want[:min(len(want), 3)])
		}
	}
	for i := max(0, len(m.all)-registrytest.Machine(m.g).History.Limit); i < len(m.all); i++ {
		records, ok := h.After(core.CursorOf(m.all[i]), 2)
		if want := m.all[i+1:]; ok {
			m.sameRecords(t, records, want[:min(len(want), 2)])
		} else {
			t.Fatalf("the cursor of record %d is gone", i)
		}
	}
}

func (m *streamMachine) sameRecords(t *rapid.T, got, want []*core.Record) {
	if len(got) != len(want) {
		t.Fatalf("%d records, want %d", len(got), len(want))
	}
	for i := range got {
		if !bytes.Equal(got[i].Hash, want[i].Hash) {
			t.Fatalf("%s, want %s", coretest.Record(got[i]), coretest.Record(want[i]))
		}
	}
}

func TestHistoryTakesAnyArguments(t *testing.T) {
	g := registry.New(0)
	registrytest.ApplyCommand(t, g, coretest.Declare("d", "s", "t"))
	h := g.History()
	for _, limit := range []int{-1, 0, 1, 1 << 62} {
		for _, seq := range []uint64{0, 1, 2, 3, 1 << 62, 1 << 63, ^uint64(0)} {
			if records, ok := h.AfterSeq(seq, limit); !ok || len(records) > max(0, limit) {
				t.Errorf("AfterSeq(%d, %d): %d records, %v", seq, limit, len(records), ok)
			}
		}
		if records, ok := h.After(core.Cursor{}, limit); !ok || len(records) > max(0, limit) {
			t.Errorf("After(0.0, %d): %d records, %v", limit, len(records), ok)
		}
	}
}

// Modified, missing or reordered records break the hash chain.
func TestTheChainShowsDamage(t *testing.T) {
	g := registry.New(0)
	for i := range 4 {
		registrytest.ApplyCommand(t, g, coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	records, _ := g.History().AfterSeq(0, 10)
	damage := map[string]func([]*core.Record) []*core.Record{
		"touched": func(r []*core.Record) []*core.Record {
			r[1] = proto.Clone(r[1]).(*core.Record)
			r[1].Fence++
			return r
		},
		"dropped": func(r []*core.Record) []*core.Record { return append(r[:1:1], r[2:]...) },
		"swapped": func(r []*core.Record) []*core.Record { r[1], r[2] = r[2], r[1]; return r },
		"twice":   func(r []*core.Record) []*core.Record { return append(r[:2:2], r[1:]...) },
	}
	if err := registry.VerifyChain(nil, records); err != nil {
		t.Fatal(err)
	}
	for name, do := range damage {
		if registry.VerifyChain(nil, do(append([]*core.Record(nil), records...))) == nil {
			t.Errorf("a record %s was not noticed", name)
		}
	}
}

func TestCursorsSurviveTheirText(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		c := core.Cursor{Revision: rapid.Uint64().Draw(t, "revision"), Ordinal: rapid.Uint32().Draw(t, "ordinal")}
		d := core.Cursor{Revision: rapid.Uint64().Draw(t, "other revision"), Ordinal: rapid.Uint32().Draw(t, "other ordinal")}
		if parsed, err := core.ParseCursor(c.String()); err != nil || parsed != c {
			t.Fatalf("%v became %v, %v", c, parsed, err)
		}
		if c.Compare(d) != -d.Compare(c) || c.Compare(c) != 0 || (c.Compare(d) == 0) != (c == d) {
			t.Fatalf("%v and %v compare as %d and %d", c, d, c.Compare(d), d.Compare(c))
		}
	})
}

func renews(s *registry.Subscription, g *registry.Registry) bool {
	items, _ := s.PollAt(0, 0, g, 100)
	return slices.ContainsFunc(items, func(item registry.StreamItem) bool { return item.Kind == core.EventRenewed })
}

// A reader that learns of a leader from a new snapshot, not from its election, receives its renewals.
func TestRenewalsGoOnAfterAResync(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Reg.Limit(core.MaxViewBytes, registry.Limits{History: 1})
	s := registry.NewSubscription(registry.Filter{}, nil).WithRenewals()
	if renews(s, b.Reg) {
		t.Fatal("a renewal without a leader")
	}
	b.Open("a")
	b.Declare("s", "t")
	if !renews(s, b.Reg) {
		t.Error("no renewal after the new snapshot")
	}
}

// A replica that is behind the reader may still have leaderships that the reader has seen end.
func TestACopyBehindTheReaderRenewsNobody(t *testing.T) {
	b := registrytest.NewFixture(t)
	b.Open("a")
	b.Declare("s")
	s := registry.NewSubscription(registry.Filter{}, &core.Cursor{Revision: b.Reg.Revision() + 1}).WithRenewals()
	if renews(s, b.Reg) {
		t.Error("a renewal from behind the cursor")
	}
	b.Open("b")
	if !renews(s, b.Reg) {
		t.Error("no renewal once the copy has caught up")
	}
}

// The floor of the history does not fall after a jump, so readers of lost events are resynced.
func TestTheFloorOfHistoryOnlyRises(t *testing.T) {
	g := registry.New(0)
	registrytest.Machine(g).History.Limit = 8
	applyEntry := func(i uint64, c *logpb.Command) {
		data, _ := proto.Marshal(&logpb.Entry{Commands: []*logpb.Command{c}})
		if _, err := g.Apply(i, 1, data); err != nil {
			t.Fatal(err)
		}
	}
	applyEntry(1, &logpb.Command{RequestId: "b", Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "bench"}}})
	applyEntry(2, &logpb.Command{RequestId: "o", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", TtlNs: int64(time.Second)}}})
	applyEntry(3, &logpb.Command{RequestId: "s", Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: 1, Selector: &logpb.Selector{}, Number: 1}}})
	for i := uint64(4); i < 10; i++ {
		applyEntry(i, coretest.Declare(fmt.Sprint("d", i), fmt.Sprint("s", i)))
	}
	t.Log(g.History().Len(), registrytest.Machine(g).History.Floor())
	lost := core.Cursor{Revision: 20, Ordinal: 1} // a reader's cursor in the lost part of the log
	g.Relocate(registry.Relocation{JumpTo: registry.JumpTo(g.HighestGiven(), 0), Actor: "op"})
	sub := registry.NewSubscription(registry.Filter{}, &lost)
	if items := sub.Poll(g, 100); len(items) == 0 || items[0].Reason != core.ReasonResync {
		t.Fatal("expected a resync right after the jump")
	}
	before := registrytest.Machine(g).History.Floor()
	r := registrytest.Machine(g).State.Revision
	applyEntry(r+1, &logpb.Command{RequestId: "ef", Kind: &logpb.Command_EndFormation{EndFormation: &logpb.EndFormation{Formation: registrytest.Machine(g).State.Formation}}})
	applyEntry(r+2, &logpb.Command{RequestId: "o2", Kind: &logpb.Command_OpenSession{OpenSession: &logpb.OpenSession{MemberId: "m", TtlNs: int64(time.Second)}}})
	applyEntry(r+3, &logpb.Command{RequestId: "s2", Base: r, Kind: &logpb.Command_Stand{Stand: &logpb.Stand{Session: registrytest.Machine(g).State.NextSession - 1, Selector: &logpb.Selector{Id: "s4"}, Number: 1}}})
	if registrytest.Machine(g).History.Floor().Compare(before) < 0 {
		t.Errorf("the floor went back from %v to %v", before, registrytest.Machine(g).History.Floor())
	}
	sub = registry.NewSubscription(registry.Filter{}, &lost)
	if items := sub.Poll(g, 100); len(items) == 0 || items[0].Reason != core.ReasonResync {
		t.Errorf("a reader of what was lost goes on without a resync: %v", items)
	}
}

func TestAPollExaminesALimitedNumberOfLeadershipsForRenewals(t *testing.T) {
	const members, scopes = 6, 6000
	g := registrytest.NewLarge(t, scopes, members, false)
	s, polls := registry.NewSubscription(registry.Filter{Scope: "other/*"}, new(g.EndCursor())).WithRenewals(), 0
	for next := core.Time(0); next == 0; polls++ {
		if _, next = s.PollAt(0, 0, g, 100); polls > members {
			t.Fatal("the renewals do not end")
		}
	}
	if want := scopes / (registry.RenewalWindow + scopes/members); polls <= want {
		t.Errorf("the leaderships were examined in %d polls, want more than %d", polls, want)
	}
}
