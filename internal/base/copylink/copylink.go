// Package copylink is what the SDK knows of the copy that serves it in direct mode.
package copylink

import (
	"time"

	"github.com/omnirelay/leadership/internal/base/overtime"
)

// Copy is a copy in the client's own process. It is also a [Replica] for the messages of package core, which this package
// cannot import.
type Copy interface {
	// JobTTL returns the TTL that the user has chosen, or 0. It may be longer than a service's TTL can be.
	JobTTL() time.Duration
	// Contact knows whether the store keeps answering.
	Contact() *overtime.Contact
}

// Replica serves the sessions of jobs.
type Replica[In, Out any] interface {
	// Attach connects one session. deliver must not block, and must not use the attachment.
	Attach(deliver func(Out)) (Attachment[In], error)
}

// Attachment is a connection that never breaks.
type Attachment[In any] interface {
	// Send passes a message on, or drops it and returns false.
	Send(In) bool
	Detach()
}
