// Package jobs serves the operations with which a caller takes a lock, begins a run of a job, or waits for a key.
//
// [Server.TakeRun] chooses among three paths: the run queue in direct mode (queue.go), a single command on a cluster
// (cluster.go), and a session that campaigns (candidacy.go). The package reads the registry through [Node], and changes it
// through [Commands], which checks the caller's rights.
package jobs

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/server/notify"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Node reads this node's copy of the registry.
type Node interface {
	// View calls f with the copy, even if that may be stale. Read returns a refusal in that case.
	View(f func(*registry.Registry, replica.Status))
	Read(f func(*registry.Registry, replica.Status)) error
	// Barrier waits until the copy holds everything that was acknowledged before the call.
	Barrier(ctx context.Context) error
	// Bounded limits a call to the node's window. Outcome turns the error of a call that exceeded it into a refusal.
	Bounded(ctx context.Context) (context.Context, context.CancelFunc)
	Outcome(ctx context.Context, err error) error
	// SessionLimit returns how many live sessions a member may have.
	SessionLimit() int
}

// Commands checks a caller's commands, and sends them to the log.
type Commands interface {
	// Prepare attributes commands to a caller and validates them, without executing them. It refuses a session that the caller
	// may not open. open and any of the others may be nil.
	Prepare(caller access.Caller, open *logpb.Command, others ...*logpb.Command) error
	// MayStand refuses a candidacy that the caller's grants do not cover.
	MayStand(caller access.Caller, stand *logpb.Stand) error
	// ExecutePrepared executes a command that is built from prepared ones, if the caller may act as the member.
	ExecutePrepared(ctx context.Context, caller access.Caller, member string, c *logpb.Command) (*core.Result, error)
	// ExecuteAsMember checks that the caller is a member, calls build, and executes the command if the caller may send it.
	ExecuteAsMember(ctx context.Context, build func() (*logpb.Command, error)) (*core.Result, error)
	// Execute executes a command without checking the caller's rights.
	Execute(ctx context.Context, caller access.Caller, c *logpb.Command) (*core.Result, error)

	// OpenSession and Resign are the operations of the API.
	OpenSession(ctx context.Context, r *controlpb.OpenSessionRequest) (*controlpb.OpenSessionResponse, error)
	Resign(ctx context.Context, r *controlpb.ResignRequest) (*controlpb.ResignResponse, error)
	// HasOpened reports whether the same request of the caller has already opened a session.
	HasOpened(caller access.Caller, r *controlpb.OpenSessionRequest) bool
}

// Direct is what a copy in direct mode adds.
type Direct interface {
	// Jobs returns the copy's queue, or the reason why waiting cannot help.
	Jobs() (*Desk, error)
	// Taken is called before a caller learns of the session of its run. It returns the copy's ordinary TTL.
	Taken(core.SessionID) time.Duration
	// Volatile reports whether a crash of the store would lose its data, and the user has not accepted that.
	Volatile() bool
}

// Options configure a [Server].
type Options struct {
	Direct  Direct // nil on a cluster
	Changes *notify.Hub
	Members context.Context // ends when the node sends members to other nodes
	Window  time.Duration   // the longest time for which a request waits
	Epsilon core.Epsilon
	Clock   any // the process's lease clock; see [wallclock.Now]
}

// Server serves jobs and locks. It is safe for concurrent use.
type Server struct {
	node     Node
	commands Commands
	o        Options
}

// New returns the server of one node's jobs and locks.
func New(node Node, commands Commands, o Options) *Server { return &Server{node, commands, o} }
