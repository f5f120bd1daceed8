package lease

import "github.com/omnirelay/leadership/core"

// A node ends the stream of a member that sends a message above 64 KiB, and the member would
// repeat that message on its next stream. So the lists in a request are limited in bytes as well as
// in length.
const (
	// requestRoom leaves 2 KiB for the request id, the fences of failed work and the other fields of bounded size.
	requestRoom = 62 << 10
	// entryBytes is an upper bound on what one entry of a list needs in addition to its scope id:
	// tags, lengths and a fence.
	entryBytes = 20
)

// room is the number of bytes that the lists of a request can still take.
type room int

// take reserves room for a scope in n lists, and reports whether there was enough.
func (r *room) take(scope string, n int) bool {
	need := room(n * (len(scope) + entryBytes))
	if need > *r {
		return false
	}
	*r -= need
	return true
}

// fill appends scopes to a list until the list or the request is full.
func (r *room) fill(list, scopes []string) []string {
	for _, scope := range scopes {
		if len(list) >= core.MaxResigns || !r.take(scope, 1) {
			break
		}
		list = append(list, scope)
	}
	return list
}
