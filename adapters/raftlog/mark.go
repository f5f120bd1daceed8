package raftlog

import (
	"bytes"
	"errors"
	"fmt"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/store"
)

// errNoMark is what a raft log says to a mark, and errOnlyMark what the log of a
// node on an external store says to anything else.
var (
	errNoMark   = errors.New("cannot write an external store's high-water mark to a raft log")
	errOnlyMark = errors.New("cannot write raft data to a log that holds only an external store's high-water mark")
)

// keepMark takes the mark of a batch. It must know no less than the one before: a replica
// whose mark went back would believe a store that lost what it had acknowledged.
func (s state) keepMark(b log.Batch) error {
	m := b.Mark
	b.Mark = nil
	switch {
	case !b.Empty() || b.CompactTo != 0 || len(b.Records) > 0:
		return errOnlyMark
	case m == nil:
		return nil
	}
	if err := succeeds(s.Mark, m, s.ClusterId); err != nil {
		return fmt.Errorf("mark: %w", err)
	}
	s.Mark = proto.CloneOf(m)
	s.Mark.ClusterId = "" // a sector has no room for it twice
	return nil
}

// mark returns the stored mark; nil: there is none yet.
func (s state) mark() *store.Mark {
	m := proto.CloneOf(s.Mark)
	if m != nil {
		m.ClusterId = s.ClusterId
	}
	return m
}

// succeeds checks that m may follow before; nil: there was none. In a later
// generation the log may be a shorter one, but its fences only grow.
func succeeds(before, m *store.Mark, cluster string) error {
	if m.ClusterId != cluster {
		return fmt.Errorf("it belongs to cluster %q, but this is %q", m.ClusterId, cluster)
	}
	if m.Generation < before.GetGeneration() {
		return fmt.Errorf("generation %d after %d", m.Generation, before.GetGeneration())
	}
	if m.NextFence < before.GetNextFence() {
		return fmt.Errorf("next fence %d after %d", m.NextFence, before.GetNextFence())
	}
	if before == nil || m.Generation > before.Generation {
		return nil
	}
	for _, n := range []struct {
		name      string
		was, next uint64
	}{{"index", before.Index, m.Index}, {"term", before.Term, m.Term}, {"next session", before.NextSession, m.NextSession}, {"round", before.Round, m.Round}} {
		if n.next < n.was {
			return fmt.Errorf("%s %d after %d in generation %d", n.name, n.next, n.was, m.Generation)
		}
	}
	if m.Index == before.Index && !bytes.Equal(m.Chain, before.Chain) {
		return fmt.Errorf("entry %d differs from the one seen earlier in generation %d", m.Index, m.Generation)
	}
	return nil
}
