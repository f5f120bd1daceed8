package store

import (
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Model is a store in memory, by the same rules as every other. The simulator puts it behind a
// faulty network, and adapters/logtest compares real stores with it, call by call.
type Model struct {
	Head     *Head
	Snapshot *Snapshot
	entries  []*Entry
	Records  []*core.Record
}

// NewModel returns a store that holds no log yet.
func NewModel() *Model { return &Model{Head: NewHead()} }

// Clone returns a copy that shares what is never modified.
func (m *Model) Clone() *Model {
	return &Model{Head: proto.CloneOf(m.Head), Snapshot: m.Snapshot, entries: slices.Clone(m.entries), Records: slices.Clone(m.Records)}
}

// Position is where the log ends.
func (m *Model) Position() Position { return PositionOf(m.Head.Lead) }

func PositionOf(l *Lead) Position { return Position{Term: l.GetTerm(), Last: l.GetLast()} }

// Do makes one call on the server that is known as identity. It never answers Failed: the
// caller simulates lost calls and replies.
func (m *Model) Do(identity string, c *Call) *Reply {
	r := &Reply{ID: c.ID, Identity: identity, Status: OK}
	switch {
	case c.Fetch != nil:
		m.fetch(r, c.Fetch)
	case c.Trail != nil:
		m.trail(r, c.Trail)
	default:
		effect, refused := Apply(m.Head, identity, c, placeOf(c))
		if refused != "" {
			r.Status, r.Text = Refused, refused
			break
		}
		if !effect.None {
			m.take(c, effect)
		}
	}
	r.Lead, r.Published = proto.CloneOf(m.Head.Lead), m.Head.Published
	return r
}

// SnapshotOf returns the snapshot that a call brings, nil if there is none.
func SnapshotOf(c *Call) *Snapshot {
	switch {
	case c.Checkpoint != nil:
		return c.Checkpoint.Snapshot
	case c.Replace != nil:
		return c.Replace.Snapshot
	}
	return nil
}

func placeOf(c *Call) *logpb.StoredSnapshotPlace {
	s := SnapshotOf(c)
	if s == nil {
		return nil
	}
	return &logpb.StoredSnapshotPlace{Index: s.Index, Term: s.Term, Chain: s.Chain}
}

func (m *Model) take(c *Call, e Effect) {
	if s := SnapshotOf(c); s != nil || c.Replace != nil {
		m.Snapshot = s
	}
	if c.Replace != nil {
		m.entries = nil
		m.Records = slices.DeleteFunc(m.Records, func(r *core.Record) bool { return r.Seq > m.Head.Published })
	}
	for len(m.entries) > 0 && m.entries[0].Index < m.Head.First {
		m.entries = m.entries[1:]
	}
	m.entries, m.Records = append(m.entries, e.Entries...), append(m.Records, e.Records...)
}

func (m *Model) fetch(r *Reply, f *Fetch) {
	after := f.After
	if s := m.Snapshot; s != nil && after+1 < m.Head.First {
		r.Snapshot, after = s, s.Index
	}
	size := 0
	for _, e := range m.entries {
		if e.Index <= after {
			continue
		}
		if size += len(e.Data); len(r.Entries) > 0 && size > f.MaxBytes {
			break
		}
		r.Entries = append(r.Entries, e)
	}
	r.First, r.Attested = m.Head.First, AttestedOf(m.Head, r.Identity)
}

func (m *Model) trail(r *Reply, t *Trail) {
	for _, rec := range m.Records {
		if rec.Seq > t.After && len(r.Records) < t.Limit {
			r.Records = append(r.Records, rec)
		}
	}
}

// ChainEntry returns the hash chain up to an entry. prev is the chain up to the entry
// before.
func ChainEntry(prev []byte, index, term uint64, data []byte) []byte {
	h := sha256.New()
	h.Write(prev)
	h.Write(binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(make([]byte, 0, 16), index), term))
	h.Write(data)
	return h.Sum(nil)
}
