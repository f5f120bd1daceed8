// Package copylink is what the SDK knows of the copy that serves it in direct mode.
package copylink

import (
	"strings"
	"time"

	"github.com/omnirelay/leadership/internal/network/overtime"
)

// Copy is a copy in the client's own process. It is also a [Replica] for the messages of package core, which this package
// cannot import.
type Copy interface {
	// JobTTL returns the TTL that the user has chosen, or 0. It may be longer than a service's TTL can be.
	JobTTL() time.Duration
	// Contact knows whether the store keeps answering.
	Contact() *overtime.Contact
	// StoreFailure returns the error of a store that the copy has logged as failing, or "".
	StoreFailure() string
}

const storeFails = "cannot use the store: "

// DescribeFailure words a [Copy.StoreFailure] as the reason for a wait.
func DescribeFailure(failure string) string { return storeFails + failure }

// DescribesFailure reports whether [DescribeFailure] has worded a reason. The copy has then logged it already.
func DescribesFailure(reason string) bool { return strings.HasPrefix(reason, storeFails) }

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
