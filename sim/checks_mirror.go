package sim

import (
	"encoding/binary"
	"reflect"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/internal/kernel"
)

// mirror remembers a replica's registry as the checkers last saw it, so that they look only at what has
// changed since. The registry replaces every message that it changes, so the mirror compares pointers.
// Before the replica's next incarnation, and at the end of a run, [mirror.intact] verifies that.
type mirror struct {
	revision uint64
	scopes   hashedList[*logpb.Scope]
	sessions hashedList[*logpb.Session]
	replies  hashedList[*logpb.Reply]
	jobs     hashedList[*logpb.Job]
	hasher   hasher
}

// difference is what has changed in a registry since its mirror was last updated.
type difference struct {
	from     uint64   // the earlier revision
	scopes   []string // that were declared, changed or removed; sorted
	sessions bool     // a session was opened, changed or ended
	ended    bool     // a session ended
}

// follow makes the mirror show g, and returns the difference.
func (m *mirror) follow(g *registry.Registry) difference {
	s, d, h := g.State(), difference{from: m.revision}, &m.hasher
	m.revision = s.Revision
	m.scopes.update(s.Scopes, h, func(sc *logpb.Scope) { d.scopes = append(d.scopes, sc.Spec.Id) })
	slices.Sort(d.scopes)
	d.scopes = slices.Compact(d.scopes)
	m.sessions.update(s.Sessions, h, func(p *logpb.Session) {
		_, live := g.Session(core.SessionID(p.Id))
		d.sessions, d.ended = true, d.ended || !live
	})
	m.replies.update(s.Replies, h, func(*logpb.Reply) {})
	m.jobs.update(s.Jobs, h, func(*logpb.Job) {})
	return d
}

// update is like follow, and also returns a hash of the whole state.
func (m *mirror) update(g *registry.Registry) (difference, [32]byte) {
	d := m.follow(g)
	var hash [32]byte
	rest := m.hasher.hash(withoutLists(g.State()))
	all := kernel.Digest{}
	all.Words(rest, m.scopes.sum+m.jobs.sum, m.sessions.ordered(), m.replies.ordered()) // scopes and jobs are stored in no order
	a, b := all.Sum()
	binary.BigEndian.PutUint64(hash[:], a)
	binary.BigEndian.PutUint64(hash[8:], b)
	return d, hash
}

// intact reports whether all messages in the mirror are as they were when it first saw them.
func (m *mirror) intact() bool {
	clear(m.hasher.specs)
	return m.scopes.intact(&m.hasher) && m.sessions.intact(&m.hasher) && m.replies.intact(&m.hasher) && m.jobs.intact(&m.hasher)
}

// withoutLists returns a shallow copy of s without the lists that are hashed separately, and without the
// history, which the hash of its newest record covers.
func withoutLists(s *logpb.State) *logpb.State {
	c := &logpb.State{}
	copyFields(c, s)
	c.Scopes, c.Sessions, c.Replies, c.History, c.Jobs = nil, nil, nil, nil, nil
	return c
}

// copyFields makes a shallow copy of a message, including any field that is added to the schema later.
func copyFields[M proto.Message](to, from M) {
	reflect.ValueOf(to).Elem().Set(reflect.ValueOf(from).Elem())
}

// hasher hashes messages. Equal messages have equal hashes.
type hasher struct {
	buffer []byte
	// specs holds the hashes of specifications, which many versions of a scope share. Their labels are slow to encode.
	specs map[*logpb.ScopeSpec]uint64
	scope logpb.Scope
}

func (h *hasher) hash(m proto.Message) uint64 {
	sc, ok := m.(*logpb.Scope)
	if !ok {
		return h.encoded(m, 0)
	}
	spec, known := h.specs[sc.Spec]
	if !known {
		if h.specs == nil {
			h.specs = map[*logpb.ScopeSpec]uint64{}
		}
		spec = h.encoded(sc.Spec, 0)
		h.specs[sc.Spec] = spec
	}
	copyFields(&h.scope, sc)
	h.scope.Spec = nil
	return h.encoded(&h.scope, spec)
}

func (h *hasher) encoded(m proto.Message, seed uint64) uint64 {
	var err error
	if h.buffer, err = (proto.MarshalOptions{Deterministic: true}).MarshalAppend(h.buffer[:0], m); err != nil {
		panic(err) // only for text that is not UTF-8
	}
	d := kernel.DigestFrom(seed)
	d.Bytes(h.buffer)
	d.Word(0) // mixes the last bytes into all bits
	_, hash := d.Sum()
	return hash
}

// hashedList is a copy of a list of messages, with the hash of each.
type hashedList[M interface {
	comparable
	proto.Message
}] struct {
	items  []M
	hashes []uint64
	sum    uint64 // of hashes
}

// update makes the list equal to now. It calls changed with every message that leaves or enters a position.
func (l *hashedList[M]) update(now []M, h *hasher, changed func(M)) {
	leave := func(from, to int) {
		for i := from; i < to; i++ {
			changed(l.items[i])
			l.sum -= l.hashes[i]
		}
	}
	if len(now) > 0 { // a queue that dropped its oldest items is not hashed again
		if dropped := slices.Index(l.items, now[0]); dropped > 0 {
			leave(0, dropped)
			l.items, l.hashes = l.items[dropped:], l.hashes[dropped:]
		}
	}
	kept := min(len(l.items), len(now))
	leave(kept, len(l.items))
	l.items, l.hashes = l.items[:kept], l.hashes[:kept]
	for i, item := range now {
		switch {
		case i >= kept:
			l.items, l.hashes = append(l.items, item), append(l.hashes, 0)
		case l.items[i] == item:
			continue
		default:
			leave(i, i+1)
		}
		l.items[i], l.hashes[i] = item, h.hash(item)
		l.sum += l.hashes[i]
		changed(item)
	}
}

// ordered returns a hash that also depends on the order of the items.
func (l *hashedList[M]) ordered() (hash uint64) {
	for i, h := range l.hashes {
		hash += h * uint64(2*i+1)
	}
	return hash
}

func (l *hashedList[M]) intact(h *hasher) bool {
	for i, item := range l.items {
		if h.hash(item) != l.hashes[i] {
			return false
		}
	}
	return true
}
