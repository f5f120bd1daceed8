package routefeed

import (
	"fmt"
	"slices"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxPending limits the routes that wait for the end of their update: a snapshot, and a change of every scope.
const maxPending = 4 * core.MaxScopes

// Update takes a table from one state of the registry to a later one.
type Update struct {
	// Replaces means that the table starts empty.
	Replaces bool
	// Parts must be applied in order. A scope may appear in several.
	Parts  [][]Change
	Cursor core.Cursor
}

// Reader assembles updates from the streams of any number of nodes, one after the other. It is not safe for concurrent use.
type Reader struct {
	// Apply is called with each complete update.
	Apply func(Update)

	cursor   core.Cursor // of the last update
	replaces bool        // a snapshot has begun
	snapshot [][]Change
	oldest   core.Cursor // of the snapshot's batches
	after    string      // the snapshot's last scope; empty if it cannot be resumed
	partial  [][]Change
	pending  int
}

// Resume prepares for a new stream of batches, and returns its request.
func (r *Reader) Resume(pattern string) *controlpb.FollowRoutesRequest {
	for _, part := range r.partial {
		r.pending -= len(part)
	}
	if r.partial = nil; r.after != "" {
		return &controlpb.FollowRoutesRequest{Scope: pattern, FromRevision: r.oldest.Revision, FromOrdinal: r.oldest.Ordinal, SnapshotAfter: r.after}
	}
	r.discard()
	return &controlpb.FollowRoutesRequest{Scope: pattern, FromRevision: r.cursor.Revision, FromOrdinal: r.cursor.Ordinal}
}

func (r *Reader) discard() { *r = Reader{Apply: r.Apply, cursor: r.cursor} }

// Batch takes the next message of a stream. After an error, the stream must be ended.
func (r *Reader) Batch(b *controlpb.RouteBatch) error {
	changes, err := decode(nil, b)
	if r.pending += len(changes); err == nil && r.pending > maxPending {
		err = fmt.Errorf("an update has more than %d routes", maxPending)
	}
	if err != nil {
		r.discard()
		return fmt.Errorf("invalid routes from the node: %w", err)
	}
	switch at := (core.Cursor{Revision: b.Revision, Ordinal: b.Ordinal}); {
	case b.Kind == kindReset:
		*r = Reader{Apply: r.Apply, replaces: true}
	case b.Kind == kindUpdate:
		r.apply(changes, at)
	case len(changes) == 0:
	case b.Kind == kindSnapshot:
		if r.after == "" || at.Compare(r.oldest) < 0 {
			r.oldest = at
		}
		r.snapshot, r.after = append(r.snapshot, changes), changes[len(changes)-1].Scope
	case b.Kind == kindPartial:
		r.partial = append(r.partial, changes)
	}
	return nil
}

func (r *Reader) apply(last []Change, at core.Cursor) {
	u := Update{Replaces: r.replaces, Parts: slices.Concat(r.snapshot, r.partial, [][]Change{last}), Cursor: at}
	r.cursor = at
	r.discard()
	r.Apply(u)
}
