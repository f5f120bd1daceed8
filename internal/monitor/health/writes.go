package health

import (
	"slices"

	"github.com/omnirelay/leadership/wire/controlpb"
)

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
