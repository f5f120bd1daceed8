package direct

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// The records of an entry exist only once it is applied. They reach the store's audit trail with a later append, or in a call
// of their own.

// unpublished returns the audit records that the store's trail lacks.
func (l *Log) unpublished() []*core.Record {
	h := l.env.Registry.History()
	if records, complete := h.AfterSeq(l.latest.Published, core.MaxHistory); complete {
		return records
	}
	return h.Records()
}

// trailLags reports whether commands must wait, or the registry could forget records before they are published.
func (l *Log) trailLags() bool { return len(l.unpublished()) > core.MaxHistory/4 }

// publication returns the oldest unpublished records that fit into a number of bytes, or nil if there are none.
func (l *Log) publication(room int) *store.Publish {
	records, n := l.unpublished(), 0
	for ; n < min(len(records), core.MaxPublishRecords); n++ {
		if room -= proto.Size(records[n]); room < 0 {
			break
		}
	}
	if n == 0 {
		return nil
	}
	return &store.Publish{Term: l.term, After: l.latest.Published, Index: l.end.index, Records: slices.Clone(records[:n])}
}

// published handles the reply to a call that only publishes.
func (l *Log) published(r *store.Reply) {
	if l.publishAt = core.Never; r.Status != store.OK || !l.follows(r, l.end.chain) {
		l.fetchAt, l.appendFrom = l.env.Now, l.env.Now
		return
	}
	l.learnHead(r)
	l.scheduleTidying()
	l.replan = true // the trail may have held commands up
}
