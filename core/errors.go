package core

import (
	"errors"
	"fmt"
)

// Code says why a request was refused. The set is closed, so clients may switch on it.
type Code string

// The codes of an [Error].
const (
	CodeOK             Code = ""
	CodeInvalid        Code = "invalid"       // the request itself is wrong; Field says where
	CodeNotFound       Code = "not-found"     // no such scope, session, member or node
	CodeConflict       Code = "conflict"      // it contradicts the current state
	CodeSessionEnded   Code = "session-ended" // the session expired or was closed; open a new one
	CodeNotLeader      Code = "not-leader"    // the session does not lead the scope under that fence
	CodeStale          Code = "stale-token"   // the coordinator does not lead its scope under that fence; only for assignments
	CodeRetiring       Code = "retiring"      // the scope is being retired; retry after its leader has released it
	CodeLimit          Code = "limit"         // a limit or a quota was reached
	CodeTooOld         Code = "too-old"       // a retry older than the kept replies: it may have been executed
	CodeUnsupported    Code = "unsupported"   // not every replica understands the command yet
	CodeUnavailable    Code = "unavailable"   // no registrar answered in time; the outcome is unknown, retry with the same request id
	CodeOverloaded     Code = "overloaded"    // too much in flight; nothing was done, retry later
	CodeHalted         Code = "halted"        // this replica has stopped; the message says why
	CodeAlreadyStarted Code = "already-bootstrapped"
)

// Error describes why a request was refused. Use [errors.As] to read its code.
type Error struct {
	Code    Code
	Field   string // the offending field, for CodeInvalid and CodeLimit
	Message string // what is wrong and how to correct it
}

// Error implements the error interface.
func (e *Error) Error() string {
	if e.Field != "" {
		return fmt.Sprintf("%s: %s: %s", e.Code, e.Field, e.Message)
	}
	return fmt.Sprintf("%s: %s", e.Code, e.Message)
}

// Invalid returns an error with [CodeInvalid] for a field of a request.
func Invalid(field, format string, args ...any) *Error {
	return &Error{Code: CodeInvalid, Field: field, Message: fmt.Sprintf(format, args...)}
}

// OverLimit returns an error with [CodeLimit] for a field of a request.
func OverLimit(field, format string, args ...any) *Error {
	return &Error{Code: CodeLimit, Field: field, Message: fmt.Sprintf(format, args...)}
}

// AsRefusal returns the [*Error] in err's chain. If there is none, it returns a new one with [CodeInvalid]
// and err's text.
func AsRefusal(err error) *Error {
	var e *Error
	if errors.As(err, &e) {
		return e
	}
	return &Error{Code: CodeInvalid, Message: err.Error()}
}

// Refuse returns an error with the given code and a formatted message.
func Refuse(code Code, format string, args ...any) *Error {
	return &Error{Code: code, Message: fmt.Sprintf(format, args...)}
}

// DefaultTo sets *field to value if *field is the zero value.
func DefaultTo[T comparable](field *T, value T) {
	var zero T
	if *field == zero {
		*field = value
	}
}
