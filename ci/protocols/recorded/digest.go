package recorded

import (
	"encoding/binary"
	"hash/crc32"
	"reflect"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
)

// digest sums up what all replicas must agree on: replies, records, views and state. It leaves out the hints that an outcome gives
// to the local node, such as Unfilled, because a release may change those. Any change to the sum invalidates all recorded logs.
type digest struct {
	sum       uint32
	positions map[core.SessionID]uint64 // of the last views
	pending   []byte                    // not in the sum yet
}

func newDigest() *digest { return &digest{positions: map[core.SessionID]uint64{}} }

func (d *digest) addOutcome(out *registry.Outcome) {
	for _, r := range out.Results {
		if r.Code == string(core.CodeTooOld) { // this reply is never kept, so a release may reword it
			r = &core.Result{Code: r.Code, Field: r.Field, Revision: r.Revision}
		}
		d.addMessage(r)
	}
	for _, r := range out.Records {
		d.addMessage(r)
	}
	for _, k := range out.Keeper {
		d.addFlags(k.Void)
	}
}

func (d *digest) addRegistry(g *registry.Registry) {
	for _, s := range g.Sessions() {
		if v, _ := g.View(s.ID, d.positions[s.ID]); v != nil {
			d.positions[s.ID] = v.Position
			d.addNumbers(uint64(s.ID), v.After, v.Position)
			for i := range v.Grants {
				d.addGrant(&v.Grants[i])
			}
		}
	}
	hash := g.Hash()
	d.pending = append(d.pending, hash[:]...)
	d.flush()
}

func (d *digest) addGrant(g *core.Grant) {
	d.pending = append(append(d.pending, g.Scope...), g.LeaderID...)
	d.addNumbers(g.Term, g.Fence)
	d.addFlags(g.Prepare, opening(g), pacedRetry(g))
	if a := g.Ask; a != nil {
		d.pending = append(append(d.pending, a.Reason...), a.To...)
		d.addFlags(a.Final)
	}
}

var opening, pacedRetry = grantFlag("Opening"), grantFlag("PacedRetry")

// grantFlag returns the getter of a field that older releases lack.
func grantFlag(name string) func(*core.Grant) bool {
	field, exists := reflect.TypeFor[core.Grant]().FieldByName(name)
	return func(g *core.Grant) bool { return exists && reflect.ValueOf(g).Elem().FieldByIndex(field.Index).Bool() }
}

func (d *digest) addMessage(m proto.Message) {
	var err error
	if d.pending, err = (proto.MarshalOptions{Deterministic: true}).MarshalAppend(d.pending, m); err != nil {
		panic(err) // only for text that is not UTF-8, which no entry can hold
	}
	d.flush()
}

func (d *digest) addNumbers(numbers ...uint64) {
	for _, n := range numbers {
		d.pending = binary.AppendUvarint(d.pending, n)
	}
}

func (d *digest) addFlags(flags ...bool) {
	var bits uint64
	for i, set := range flags {
		if set {
			bits |= 1 << i
		}
	}
	d.addNumbers(bits)
}

func (d *digest) flush() {
	d.sum, d.pending = crc32.Update(d.sum, crc32.IEEETable, d.pending), d.pending[:0]
}
