package external

import (
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Encode returns a registry as the whole content of an external store, for store.Replace.
func Encode(g *registry.Registry, term, generation uint64, identity string) (*store.Lead, *store.Snapshot, error) {
	data, err := registry.EncodeSnapshot(g.Snapshot())
	if err != nil {
		return nil, nil, err
	}
	chain := store.ChainEntry(nil, g.Revision(), term, data)
	lead := &store.Lead{
		Schema: store.Schema, ClusterId: g.ClusterID(), Term: term, Last: g.Revision(), Chain: chain, Identity: identity, Generation: generation,
	}
	return lead, &store.Snapshot{Index: g.Revision(), Term: term, Chain: chain, Data: data}, nil
}

// Reader rebuilds a registry from an external store, one fetch after another.
type Reader struct {
	registry *registry.Registry
	end      place
	lead     *store.Lead
	identity string
}

func NewReader() *Reader { return &Reader{registry: registry.New(0)} }

// Next returns the next call to make.
func (l *Reader) Next() *store.Fetch {
	return &store.Fetch{After: l.end.index, MaxBytes: core.MaxFetchBytes}
}

// Take handles its answer, and reports whether the log was read to its end.
func (l *Reader) Take(reply *store.Reply) (done bool, err error) {
	if reply.Status != store.OK {
		return false, fmt.Errorf("the store does not answer: %s", reply.Text)
	}
	if reply.Lead == nil {
		return false, errors.New("the store holds no registry")
	}
	l.lead, l.identity = reply.Lead, reply.Identity
	if s := reply.Snapshot; s != nil && s.Index > l.end.index {
		if l.registry, err = registry.ReadSnapshot(s.Data, 0); err != nil {
			return false, err
		}
		l.end = place{index: s.Index, term: s.Term, chain: s.Chain}
	}
	for _, e := range reply.Entries {
		if !l.end.precedes(e) {
			return false, fmt.Errorf("entry %d does not follow entry %d: entries are missing or were changed", e.Index, l.end.index)
		}
		if _, err := l.registry.Apply(e.Index, e.Term, e.Data); err != nil {
			return false, fmt.Errorf("entry %d: %w", e.Index, err)
		}
		l.end = place{index: e.Index, term: e.Term, chain: e.Chain}
	}
	if len(reply.Entries) == 0 && l.end.index < l.lead.Last {
		return false, fmt.Errorf("the store says that it ends at entry %d and holds none after %d", l.lead.Last, l.end.index)
	}
	return l.end.index == l.lead.Last, nil
}

// Registry returns what was read, the latest lead record, and the server's identity.
func (l *Reader) Registry() (g *registry.Registry, lead *store.Lead, identity string) {
	return l.registry, l.lead, l.identity
}

// Position is where the log ended when it was last read.
func (l *Reader) Position() store.Position { return store.PositionOf(l.lead) }
