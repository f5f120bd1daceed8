package log

import "errors"

// ErrNeedsOperator is wrapped by every error that a restart alone cannot resolve. leaderd exits with code 3
// on such an error.
var ErrNeedsOperator = errors.New("this node needs an operator")

// HaltError is an error that halts a replica until an operator has acted. It wraps Err and
// [ErrNeedsOperator].
type HaltError struct {
	Cause HaltCause
	Err   error
}

// Error implements the error interface.
func (e *HaltError) Error() string { return e.Err.Error() }

// Unwrap returns Err and [ErrNeedsOperator].
func (e *HaltError) Unwrap() []error { return []error{e.Err, ErrNeedsOperator} }

// Verdict records why a replica halted, so that the replica stays halted after a restart. It is stored only if the cause
// is certain and a restart would not find it again.
type Verdict struct {
	Cause HaltCause
	// Reason is the text of the error that halted the replica.
	Reason string
	// Build names the protocol version and store layout that the replica supported.
	Build string
}

// HaltCause classifies a [Verdict]. The values are stored and must not change. An unknown value keeps the
// replica halted.
type HaltCause string

// The causes of a [Verdict].
const (
	// HaltRemoved means that the node was removed from the cluster.
	HaltRemoved HaltCause = "removed"
	// HaltLostLog means that the node lost votes or acknowledged entries, and cannot get them back.
	HaltLostLog HaltCause = "lost-log"
	// HaltEmpty means that the node started empty in an existing cluster without [Config.Join]. The verdict
	// ends when the node is started with Join.
	HaltEmpty HaltCause = "empty"
	// HaltDiverged means that the other nodes keep a log that contradicts this node's log.
	HaltDiverged HaltCause = "diverged"
	// HaltUnusable means that this build cannot use the log or the store as they are. Every start checks that
	// again, so no verdict is stored. A verdict of an earlier release with this cause is removed.
	HaltUnusable HaltCause = "unusable"
)
