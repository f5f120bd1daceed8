package direct

import (
	"bytes"

	"github.com/omnirelay/leadership/core/store"
)

// contradicts reports whether the reply to a fetch proves that the store has lost an entry. had is the end of the log in a reply
// that arrived before that fetch began. A reply that begins with a later snapshot proves nothing.
func contradicts(r *store.Reply, had *store.Lead) bool {
	last := had.GetLast()
	if last == 0 || r.Lead.GetClosed() != "" {
		return false
	}
	if now := r.Lead.GetLast(); now <= last {
		return now < last || !bytes.Equal(r.Lead.Chain, had.Chain)
	}
	for _, e := range r.Entries {
		if e.Index == last+1 {
			return !bytes.Equal(e.Chain, store.ChainEntry(had.Chain, e.Index, e.Term, e.Data))
		}
	}
	return false
}
