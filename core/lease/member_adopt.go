package lease

import (
	"time"

	"github.com/omnirelay/leadership/core"
)

// Adopt gives a new member a session that was opened for it at a revision, with the member's TTL. Nobody else may renew that
// session. Its lease begins with the first acknowledged keepalive. The pauses between sessions follow pace instead of the TTL.
func (m *Member) Adopt(session core.SessionID, revision uint64, pace time.Duration) {
	m.state, m.pace = sessionOpening, pace
	m.handleOpenReply(&core.Result{Session: uint64(session), Revision: revision})
}
