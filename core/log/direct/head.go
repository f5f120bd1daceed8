package direct

import (
	"bytes"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/store"
)

// A change of the log is one transaction: the store compares the head that this copy knows, and a success tells the copy the
// new one. No lease rests on such a reply, because it says nothing about renewals.

// knownHead returns the head for the next change, or nil if the store had better read it first. Publications and snapshots
// change the head without a notification.
func (l *Log) knownHead() *store.Sight {
	if l.recovery != nil || l.slots[callCheckpoint].id != 0 {
		return nil
	}
	if l.latest.Lead.Holder != uint64(l.env.Config.ID) && len(l.unpublished()) > 0 && l.env.Now.Sub(l.fetchedAt) >= tidyAfter {
		return nil
	}
	return l.latest.Head
}

// changing reports whether an append or a publication is in progress. Each needs the head that the other leaves.
func (l *Log) changing() bool { return l.slots[callAppend].id != 0 || l.slots[callPublish].id != 0 }

// follows reports whether the reply to a change shows an open log that ends with a chain, on the server of the latest fetch.
func (l *Log) follows(r *store.Reply, chain []byte) bool {
	return l.latest != nil && l.recovery == nil && !l.unjudged &&
		r.Identity == l.latest.Identity && r.Lead.GetClosed() == "" && bytes.Equal(r.Lead.GetChain(), chain)
}

func (l *Log) learnHead(r *store.Reply) {
	if r.Published != l.latest.Published {
		l.publishAt = core.Never
	}
	l.latest.Lead, l.latest.Published, l.latest.Head = r.Lead, r.Published, r.Head
}
