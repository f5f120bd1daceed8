package external

import (
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/store"
)

// Replacement makes a registry the whole content of the server identity, in the place of the log of
// before; nil: of none. It keeps the audit records up to published.
func Replacement(g *registry.Registry, before *store.Lead, identity string, published uint64) (*store.Replace, error) {
	data, err := registry.EncodeSnapshot(g.Snapshot())
	if err != nil {
		return nil, err
	}
	term, last := before.GetTerm()+1, g.Revision()
	chain := store.ChainEntry(nil, last, term, data)
	// The store may have forgotten generations that replicas know. The revision after a jump is above those, too.
	generation := max(before.GetGeneration()+1, last)
	return &store.Replace{
		Guard:     store.PositionOf(before),
		Lead:      &store.Lead{Schema: store.Schema, ClusterId: g.ClusterID(), Term: term, Last: last, Chain: chain, Identity: identity, Generation: generation},
		Snapshot:  &store.Snapshot{Index: last, Term: term, Chain: chain, Data: data},
		Published: published,
	}, nil
}

// Reader rebuilds a registry from an external store, one fetch after another.
type Reader struct {
	maxVersion uint32
	registry   *registry.Registry
	end        place
	lead       *store.Lead
	identity   string
}

// NewReader returns a reader that understands the protocols up to maxVersion; 0: [registry.ProtocolVersion].
func NewReader(maxVersion uint32) *Reader {
	return &Reader{maxVersion: maxVersion, registry: registry.New(maxVersion)}
}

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
		if l.registry, err = registry.ReadSnapshot(s.Data, l.maxVersion); err != nil {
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
