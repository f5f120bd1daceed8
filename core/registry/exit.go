package registry

import (
	"crypto/sha256"
	"fmt"

	"github.com/omnirelay/leadership/core"
)

// ExitDigestLabel is a session label that holds the [ExitDigest] of a secret key. The session's process gives the key
// to a witness, which reveals it once the process has exited. A label works with nodes of every release.
const ExitDigestLabel = "exit-digest"

// ExitDigest returns the SHA-256 of an exit key, in hexadecimal.
func ExitDigest(key string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(key))) }

// WitnessedSessions returns the live sessions that the holder of an exit key may end, oldest first.
func (g *Registry) WitnessedSessions(key string) (ids []core.SessionID) {
	digest := ExitDigest(key)
	for _, s := range g.state.Sessions {
		if s.Labels[ExitDigestLabel] == digest {
			ids = append(ids, core.SessionID(s.Id))
		}
	}
	return ids
}

// RecordsExits reports whether every replica understands CloseSession.exited. Until then a witness's report closes
// the session as its member would.
func (g *Registry) RecordsExits() bool { return g.follows(witnessedExits) }
