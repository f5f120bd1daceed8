package check

import (
	"fmt"
	"maps"
	"slices"
	"sort"

	"go.etcd.io/raft/v3/raftpb"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// Chronicle is the history as it was first seen on any replica. Everything that is seen later
// is compared with it.
type Chronicle struct {
	entries  map[uint64]*raftpb.Entry
	last     uint64 // the highest index in entries
	decoded  map[uint64]*logpb.Entry
	requests map[string][]uint64 // indexes of the entries that carry the request
	records  []*core.Record      // by Seq, from 1
	acked    map[string]uint64   // acknowledged requests: revision of the reply
}

func NewChronicle() *Chronicle {
	return &Chronicle{entries: map[uint64]*raftpb.Entry{}, decoded: map[uint64]*logpb.Entry{}, requests: map[string][]uint64{}, acked: map[string]uint64{}}
}

// enter adds an applied entry, and returns the one that was already at its index; nil: none.
func (h *Chronicle) enter(e *raftpb.Entry) *raftpb.Entry {
	if had := h.entries[e.GetIndex()]; had != nil {
		return had
	}
	h.entries[e.GetIndex()], h.last = e, max(h.last, e.GetIndex())
	for _, c := range h.Commands(e.GetIndex()) {
		if c.RequestId != "" {
			h.requests[c.RequestId] = append(h.requests[c.RequestId], e.GetIndex())
		}
	}
	return nil
}

// Relocated is called when an operator's jump made the log continue from revision kept:
// everything after that is lost.
func (h *Chronicle) Relocated(kept uint64) {
	h.last = min(h.last, kept)
	maps.DeleteFunc(h.entries, func(i uint64, _ *raftpb.Entry) bool { return i > kept })
	maps.DeleteFunc(h.decoded, func(i uint64, _ *logpb.Entry) bool { return i > kept })
	maps.DeleteFunc(h.acked, func(_ string, revision uint64) bool { return revision > kept })
	for id, at := range h.requests {
		h.requests[id] = slices.DeleteFunc(at, func(i uint64) bool { return i > kept })
	}
	h.records = h.records[:h.recordsUpTo(kept)]
}

// Has reports whether some replica applied an entry at index.
func (h *Chronicle) Has(index uint64) bool { return h.entries[index] != nil }

// Last is the highest index of an applied entry. A revision can be far higher after a jump:
// see registry.JumpTo.
func (h *Chronicle) Last() uint64 { return h.last }

// Term is the term of the entry at index; 0: unknown.
func (h *Chronicle) Term(index uint64) uint64 { return h.entries[index].GetTerm() }

// Commands returns the commands of the entry at index; nil: unknown.
func (h *Chronicle) Commands(index uint64) []*logpb.Command {
	if d := h.decoded[index]; d != nil {
		return d.Commands
	}
	e := h.entries[index]
	if e == nil || e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
		return nil
	}
	d := new(logpb.Entry)
	if proto.Unmarshal(e.GetData(), d) != nil {
		return nil
	}
	h.decoded[index] = d
	return d.Commands
}

// AllCommands returns the commands of all applied entries, in order.
func (h *Chronicle) AllCommands() (all []*logpb.Command) {
	for _, index := range slices.Sorted(maps.Keys(h.entries)) {
		all = append(all, h.Commands(index)...)
	}
	return all
}

// record adds a record. had is the one added before with the same number. If the record's
// predecessor is unknown, it returns nil and false.
func (h *Chronicle) record(r *core.Record) (had *core.Record, fresh bool) {
	n := uint64(len(h.records))
	switch {
	case r.Seq >= 1 && r.Seq <= n:
		return h.records[r.Seq-1], false
	case r.Seq == n+1:
		h.records = append(h.records, r)
		return nil, true
	}
	return nil, false
}

// Records returns all records, by number from 1. Do not modify them.
func (h *Chronicle) Records() []*core.Record { return h.records }

// recordsUpTo counts the records of all revisions up to the given one.
func (h *Chronicle) recordsUpTo(revision uint64) uint64 {
	return uint64(sort.Search(len(h.records), func(i int) bool { return h.records[i].Revision > revision }))
}

// contradict reports the acknowledged requests of an entry that are missing in another entry
// with the same index.
func (h *Chronicle) contradict(at int64, report Report, first, second *raftpb.Entry) {
	kept := map[string]bool{}
	d := new(logpb.Entry)
	if proto.Unmarshal(second.GetData(), d) == nil {
		for _, c := range d.Commands {
			kept[c.RequestId] = true
		}
	}
	for _, c := range h.Commands(first.GetIndex()) {
		if _, acked := h.acked[c.RequestId]; acked && !kept[c.RequestId] {
			report.plain(DurableProperty, at, "request %s was acknowledged at index %d, which holds another entry now", c.RequestId, first.GetIndex())
		}
	}
}

// describe names what an entry carries.
func describe(e *raftpb.Entry) string {
	d := new(logpb.Entry)
	if e.GetType() != raftpb.EntryNormal || len(e.GetData()) == 0 {
		return "empty"
	}
	if err := proto.Unmarshal(e.GetData(), d); err != nil {
		return "not decodable"
	}
	if len(d.Commands) == 0 {
		return "no commands"
	}
	return fmt.Sprintf("%d commands, first %T %s", len(d.Commands), d.Commands[0].Kind, d.Commands[0].RequestId)
}
