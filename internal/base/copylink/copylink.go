// Package copylink is what the SDK knows of the copy that serves it in direct mode.
package copylink

import "time"

// Copy is a copy in the client's own process. Its methods must not call the client.
type Copy interface {
	// JobTTL returns the TTL of a session that is used only for jobs, or 0 if that is the client's own.
	JobTTL() time.Duration
	// StandBy says whether the client has no session, and needs the store only to watch the scopes of waiting jobs.
	StandBy(bool)
}
