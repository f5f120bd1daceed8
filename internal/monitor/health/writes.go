package health

import (
	"slices"
	"strings"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// writesRefused begins the reason of a node or a copy that is not ready because its store answers only reads.
const writesRefused = "the store does not accept writes: "

// WritesRefused returns the reason why a copy is not ready, given the store's error.
func WritesRefused(refusal string) string { return writesRefused + refusal }

// RefusesWrites reports whether a node or a copy is not ready because its store refuses writes.
func RefusesWrites(notReady string) bool { return strings.HasPrefix(notReady, writesRefused) }

// BlamesStore reports whether a node with an external store, or a copy, is not ready because of that store.
func BlamesStore(notReady string) bool { return strings.Contains(notReady, "the store") }

// WritesUnchecked finds that the monitor's own user may not write. The copies may have other users, so a verdict only notes it.
func WritesUnchecked(refusal string) *controlpb.Finding {
	f := StoreUnavailable.finding("", "this user may only read, so a store that refuses writes is noticed only when a leader loses its lease: "+refusal, "")
	f.Severity = string(Info)
	return f
}

// noteUncheckedWrites turns the trouble of [WritesUnchecked] into a note.
func (v *Verdict) noteUncheckedWrites() {
	if i := slices.IndexFunc(v.Troubles, func(t Trouble) bool { return t.Code == StoreUnavailable && t.Severity == Info }); i >= 0 {
		v.Notes = append(v.Notes, v.Troubles[i].What)
		v.Troubles = slices.Delete(v.Troubles, i, i+1)
	}
}
