// Package stores keeps the log of a registry on any server that can do one thing: change some
// named values together, if one of them is what the caller believes. All rules of the log are in
// core/store, once for every server; a driver only compares and writes.
package stores

import (
	"context"
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
)

// Cells is all that is asked of a server. Its methods may be called concurrently, and return by
// the end of ctx. An error means that the outcome is unknown; one of type *Unfit that the server
// must not be used.
type Cells interface {
	// Look returns the head, and the cells with names in [From, To) in order, all as of one
	// instant: at most Most, of about Bytes together, at least one if there is one.
	Look(ctx context.Context, r Range) (Sight, error)
	// Change takes effect whole or not at all, and is durable when it returns. It returns the new
	// version of the head, anything but 0 without a new head, and 0 if the head had another version
	// than c.Version or another server answered.
	Change(ctx context.Context, c *Change) (version uint64, err error)
	Close() error
}

// Range says which cells to look at.
type Range struct {
	From, To    string
	Bytes, Most int
	// Prove: everything that the answer shows must be as durable as a change.
	Prove bool
}

// Sight is what a server holds at one instant.
type Sight struct {
	Server  string // changes whenever the server may have lost something
	Version uint64 // of the head
	Head    []byte // empty: there is none yet
	Cells   []Cell
}

// Cell is a named value. Names are printable ASCII, of at most 60 bytes.
type Cell struct {
	Name  string
	Value []byte
}

// Change replaces the head, if it has that version on that server, writes cells and drops ranges
// of them.
type Change struct {
	Server  string
	Version uint64
	Head    []byte // nil: cells are written and dropped whatever the head is, on that server
	Write   []Cell
	Drop    [][2]string // [from, to); none of Write
	// Trail is not nil if the audit trail changes, for a store where people read it.
	Trail *Trail
}

// Trail drops the audit records above After and adds others.
type Trail struct {
	After   uint64
	Records []*core.Record
}

// Unfit says why a server, or what lies there, must not be used, and what would be right. Trying
// again cannot help.
type Unfit struct{ Text string }

func (u *Unfit) Error() string { return u.Text }

// Unfitf returns an *Unfit.
func Unfitf(format string, args ...any) error { return &Unfit{fmt.Sprintf(format, args...)} }

// IsUnfit distinguishes an *Unfit from an error that may pass.
func IsUnfit(err error) bool { return errors.As(err, new(*Unfit)) }

// denied is a refusal that a running log waits out, since an operator may lift it. To Open it is a
// mistake in the settings.
type denied struct{ error }

// Deniedf returns an error that is an *Unfit from Open, and may pass later on.
func Deniedf(format string, args ...any) error { return denied{fmt.Errorf(format, args...)} }
