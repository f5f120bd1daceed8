package client

import (
	"errors"
	"fmt"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/core"
)

// These errors say why a leadership has ended. Compare the result of [context.Cause] with [errors.Is].
var (
	// ErrHandOver means that the cluster has asked for the scope. The cause is a [*HandOver], and the leadership
	// lasts until the function returns.
	ErrHandOver = errors.New("asked to hand over")
	// ErrLeaseLapsed means that the lease is ending by the local clock, because no node acknowledged a keepalive
	// in time or the process was paused.
	ErrLeaseLapsed = errors.New("the lease has run out")
	// ErrTaken means that the cluster has ended the leadership, for example by an eviction.
	ErrTaken = errors.New("the registry has ended this leadership")
	// ErrNoProgress means that [Progress] was not called in time.
	ErrNoProgress = errors.New("the work did not report progress in time")
	// ErrOpenTimeout means that a shard was not opened within [Options.OpenTimeout].
	ErrOpenTimeout = errors.New("the shard was not opened within OpenTimeout")
	// ErrReturned means that the function of [Client.Run] has returned.
	ErrReturned = errors.New("the function has returned")
	// ErrClosed means that the client was closed. Its methods also return this error.
	ErrClosed = errors.New("the client is closed")
	// ErrNotLeading is returned by [Leading] for a context whose leadership has ended, or that has none.
	ErrNotLeading = errors.New("this process does not lead the scope under that fence")
)

// ErrUnsupported means that a node does not know a call. The nodes must be at least as new as their clients.
var ErrUnsupported = errors.New("the node is older than this program; upgrade the nodes first")

// noteOldNode wraps [ErrUnsupported] around gRPC's answer to an unknown method. A node's own refusals have a reason.
func noteOldNode(err error) error {
	if status.Code(err) == codes.Unimplemented && Reason(err) == "" {
		return fmt.Errorf("%w: %w", ErrUnsupported, err)
	}
	return err
}

// HandOver is the cluster's request to release a scope. It is the cause of a context that ended for that reason.
type HandOver struct {
	Reason        string // [core.AskTransfer], [core.AskDrain], [core.AskRebalance], [core.AskAssign], [core.AskShutdown], [core.AskCordon] or [core.AskRetire]
	To            string // the member id of the requested successor, or empty if any member may follow
	CorrelationID string // identifies the request in the audit trail
}

// Error describes the request.
func (h *HandOver) Error() string {
	if h.To != "" {
		return fmt.Sprintf("%v to %s: %s", ErrHandOver, h.To, h.Reason)
	}
	return fmt.Sprintf("%v: %s", ErrHandOver, h.Reason)
}

// Unwrap returns [ErrHandOver].
func (h *HandOver) Unwrap() error { return ErrHandOver }

// final reports whether what the registry decided on a command is a refusal that no repetition will change.
func final(answer *core.Error) bool {
	switch answer.Code {
	case core.CodeOK, core.CodeSessionEnded, core.CodeNotFound, core.CodeNotLeader, core.CodeRetiring:
		return false
	}
	return true
}

// denied reports whether a node refuses the caller itself, as every other would.
func denied(err error) bool {
	switch status.Code(err) {
	case codes.Unauthenticated, codes.PermissionDenied, codes.InvalidArgument, codes.NotFound, codes.Unimplemented:
		return true
	}
	return false
}

// alternative is another node that a refusal recommends.
type alternative struct{ id, address string }

// advice is what a node's refusal says about where and when to go on.
func advice(err error) (after time.Duration, other alternative) {
	for _, detail := range status.Convert(err).Details() {
		switch d := detail.(type) {
		case *errdetails.RetryInfo:
			after = max(after, d.GetRetryDelay().AsDuration())
		case *errdetails.ErrorInfo:
			other = alternative{id: d.GetMetadata()["node"], address: d.GetMetadata()["grpc"]}
		}
	}
	return after, other
}

// isRefusal reports whether an error is a node's answer, rather than a failure to get one.
func isRefusal(err error) bool {
	if s, ok := status.FromError(err); ok {
		return len(s.Details()) > 0 || !unanswered(err) && s.Code() != codes.Canceled
	}
	return errors.Is(err, errFarewell) || errors.As(err, new(*core.Error))
}

// concernsOneNode reports whether a refusal is about the node's own state, so that another node may serve.
func concernsOneNode(err error) bool {
	_, other := advice(err)
	return other != alternative{} || unanswered(err) || errors.Is(err, errFarewell) || errors.As(err, new(*core.Error))
}

// Reason returns the error code, such as "not-found", with which a node refused a call. It returns "" if err has
// none.
func Reason(err error) string {
	for _, detail := range status.Convert(err).Details() {
		if info, ok := detail.(*errdetails.ErrorInfo); ok {
			return info.GetReason()
		}
	}
	return ""
}
