//go:build unix

package logtest

import (
	"fmt"
	"math"
	"math/rand/v2"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/store"
)

// randomCalls: any sequence of calls, sensible ones and others, is answered as coretest.Store answers
// it. The rules that both share are tested in core/store.
func randomCalls(b *bench) {
	t := &twin{writer: &writer{client: b.client(), node: 1}, model: coretest.NewStore(), rng: b.rng()}
	t.saw(t.must(&store.Call{Confirm: &store.Confirm{}}))
	counts := map[string]int{}
	for n := range scale(4800) {
		call := t.next()
		got, difference := t.both(call)
		if difference != "" {
			failf("call %d, %s: - want, + got\n%s", n, nameOf(call), difference)
		}
		counts[nameOf(call)+" "+statuses[got.Status]]++
		t.lead = got.Lead
		if t.former = append(t.former, call); len(t.former) > 20 {
			t.former = t.former[1:]
		}
	}
	b.t.Logf("%v", counts)
}

// twin is a store beside the model.
type twin struct {
	*writer
	model  *coretest.Store
	rng    *rand.Rand
	former []*store.Call // to be made again
}

// both makes a call on the store and the model, and compares all but texts and how many entries
// come at once.
func (t *twin) both(call *store.Call) (got *store.Reply, difference string) {
	got = t.call(call)
	asked := *call
	if f := call.Fetch; f != nil {
		notTooMuch(got.Entries, f.MaxBytes)
		asked.Fetch = &store.Fetch{After: f.After, MaxBytes: math.MaxInt}
	}
	want := t.model.Do(t.identity, &asked)
	if n := len(got.Entries); n > 0 && n < len(want.Entries) {
		want.Entries = want.Entries[:n]
	}
	want.Text = got.Text
	return got, cmp.Diff(want, got, cmp.Comparer(proto.Equal), cmpopts.EquateEmpty())
}

// next makes a call up: mostly one that makes sense now.
func (t *twin) next() *store.Call {
	switch n := t.rng.IntN(100); {
	case n < 35:
		return &store.Call{Append: t.entries()}
	case n < 45:
		return &store.Call{Confirm: &store.Confirm{Term: t.term(), Beat: !t.odd(3)}}
	case n < 63:
		return &store.Call{Fetch: &store.Fetch{After: t.index(), MaxBytes: t.rng.IntN(3000)}}
	case n < 72:
		return &store.Call{Publish: t.publish()}
	case n < 78:
		return &store.Call{Trail: &store.Trail{After: t.rng.Uint64N(t.model.Head.Published + 5), Limit: t.rng.IntN(20) + 1}}
	case n < 83:
		at := t.index()
		s := &store.Snapshot{Index: at, Term: t.term(), Chain: pattern(at, 32), Data: pattern(at, t.rng.IntN(3000))}
		return &store.Call{Checkpoint: &store.Checkpoint{Term: t.term(), Snapshot: s, TrimTo: t.rng.Uint64N(at + 1)}}
	case n < 87:
		return &store.Call{Attest: &store.Attest{Identity: t.someIdentity(), Node: core.NodeID(t.rng.IntN(4) + 1), Round: t.rng.Uint64N(2)}}
	case n < 91:
		return &store.Call{Close: t.close()}
	case n < 94:
		return &store.Call{Replace: t.replace()}
	case len(t.former) > 0:
		return t.former[t.rng.IntN(len(t.former))]
	}
	return &store.Call{Confirm: &store.Confirm{}}
}

// odd is true now and then.
func (t *twin) odd(oneIn int) bool { return t.rng.IntN(oneIn) == 0 }

// near is n, or one more or less.
func (t *twin) near(n uint64) uint64 { return n + t.rng.Uint64N(3) - min(n, 1) }

func (t *twin) someIdentity() string {
	if t.odd(3) {
		return "another server"
	}
	return t.identity
}

func (t *twin) term() uint64 {
	if t.odd(4) {
		return t.lead.GetTerm() + 1
	}
	return max(t.lead.GetTerm(), 1)
}

// index is a place in the log or near it.
func (t *twin) index() uint64 {
	if t.odd(3) {
		return t.lead.GetLast()
	}
	return t.rng.Uint64N(t.lead.GetLast() + 3)
}

func (t *twin) entries() *store.Append {
	var datas []string
	for range 1 + t.rng.IntN(3) {
		datas = append(datas, string(pattern(t.rng.Uint64(), t.rng.IntN(400))))
	}
	a := t.compose(t.lead == nil || t.odd(5), datas...)
	if t.odd(8) {
		a.Guard.Term = t.near(a.Guard.Term)
	}
	if t.odd(8) {
		a.Guard.Last = t.near(a.Guard.Last)
	}
	if t.odd(20) {
		a.Guard = store.Position{} // as if there were no log
	}
	if t.odd(10) {
		a.Lead.Identity = t.someIdentity()
	}
	if t.odd(2) {
		a.Adopt, a.Lead.Round = true, t.rng.Uint64N(2)
		for v := range core.NodeID(t.rng.IntN(4)) {
			a.Voters = append(a.Voters, v+1)
		}
	}
	if t.odd(20) {
		a.Lead.Holder = 0 // it gives the log up
	}
	// Entries stand behind the guard, also behind a wrong one.
	for i, e := range a.Entries {
		e.Index = a.Guard.Last + uint64(i) + 1
		a.Lead.Last = e.Index
	}
	a.Lead.Closed = ""
	return a
}

func (t *twin) publish() *store.Publish {
	after := t.model.Head.Published
	first := after + 1
	switch {
	case t.odd(5) && after > 0:
		after, first = after-1, after
	case t.odd(8): // behind records that nobody knows any more
		first += 3
	}
	p := &store.Publish{Term: t.term(), After: after, Records: t.records(first, 1+t.rng.IntN(4))}
	if t.odd(8) {
		p.Records[len(p.Records)-1].Revision++
	}
	return p
}

func (t *twin) close() *store.Close {
	c := &store.Close{}
	if t.odd(4) {
		c.Reason = "a reason"
	}
	if t.odd(4) {
		c.Identity = t.someIdentity()
	}
	if t.odd(2) {
		at := store.PositionOf(t.lead)
		at.Last *= t.rng.Uint64N(2) // 0: anywhere in the term
		if t.odd(4) {
			at.Last++
		}
		c.Guard = &at
	}
	return c
}

func (t *twin) replace() *store.Replace {
	chain := pattern(t.rng.Uint64(), 32)
	r := &store.Replace{Guard: store.PositionOf(t.lead), Lead: &store.Lead{
		Schema: store.Schema, ClusterId: t.b.site.ClusterID, Term: t.lead.GetTerm() + 1, Last: t.lead.GetLast() + t.rng.Uint64N(5),
		Chain: chain, AppendId: fmt.Appendf(nil, "replace %x", chain),
		Identity: t.someIdentity(), Generation: t.lead.GetGeneration() + 1, Round: t.rng.Uint64() >> 2,
	}, Published: t.rng.Uint64N(t.model.Head.Published + 2)}
	if t.odd(3) {
		r.Guard.Term++
	}
	r.Snapshot = &store.Snapshot{Index: r.Lead.Last, Term: r.Lead.Term, Chain: r.Lead.Chain, Data: pattern(r.Lead.Last, 500)}
	return r
}
