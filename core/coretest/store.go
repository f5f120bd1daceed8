package coretest

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/store"
)

// Store says what the calls on a store mean, without cells: each takes effect at once. Tests of
// replicas use it, and adapters/logtest compares real stores with it, call by call.
type Store struct {
	Head     *store.Head
	Snapshot *store.Snapshot
	entries  []*store.Entry
	Records  []*core.Record
}

// NewStore returns a store that holds no log yet.
func NewStore() *Store { return &Store{Head: store.NewHead()} }

// Clone returns a copy that shares what is never modified.
func (m *Store) Clone() *Store {
	return &Store{Head: proto.CloneOf(m.Head), Snapshot: m.Snapshot, entries: slices.Clone(m.entries), Records: slices.Clone(m.Records)}
}

// Position is where the log ends.
func (m *Store) Position() store.Position { return store.PositionOf(m.Head.Lead) }

// Do makes one call on the server that is known as identity. It never answers Failed: the
// caller simulates lost calls and replies.
func (m *Store) Do(identity string, c *store.Call) *store.Reply {
	r := &store.Reply{ID: c.ID, Identity: identity, Status: store.OK}
	switch {
	case c.Fetch != nil:
		m.fetch(r, c.Fetch)
	case c.Trail != nil:
		m.trail(r, c.Trail)
	default:
		effect, refused := store.Apply(m.Head, identity, c, placeOf(c))
		if refused != "" {
			r.Status, r.Text = store.Refused, refused
			break
		}
		if !effect.None {
			m.take(c, effect)
		}
	}
	r.Lead, r.Published = proto.CloneOf(m.Head.Lead), m.Head.Published
	return r
}

func placeOf(c *store.Call) *logpb.StoredSnapshotPlace {
	s := store.SnapshotOf(c)
	if s == nil {
		return nil
	}
	return &logpb.StoredSnapshotPlace{Index: s.Index, Term: s.Term, Chain: s.Chain}
}

func (m *Store) take(c *store.Call, e store.Effect) {
	if s := store.SnapshotOf(c); s != nil || c.Replace != nil {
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

func (m *Store) fetch(r *store.Reply, f *store.Fetch) {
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
	r.First, r.Attested = m.Head.First, store.AttestedOf(m.Head, r.Identity)
}

func (m *Store) trail(r *store.Reply, t *store.Trail) {
	for _, rec := range m.Records {
		if rec.Seq > t.After && len(r.Records) < t.Limit {
			r.Records = append(r.Records, rec)
		}
	}
}
