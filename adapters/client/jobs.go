package client

import (
	"context"
	"sync"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/network/overtime"
)

// jobs has the calls of RunJob and Lock, their takes, and in direct mode their sessions.
type jobs struct {
	*common
	own      *holder
	runner   jobRunner
	service  jobService
	reporter *reporter
	// startSession starts the client's own session, and linkWitness entrusts all sessions to the witness. mu is held.
	startSession, linkWitness func()
	busy                      sync.WaitGroup // counts the sessions and the takes
	batcher                   takeBatcher

	// Guarded by mu.
	calls    map[string]*jobCall   // by scope, the call whose turn it is
	lines    map[string][]*jobCall // by scope, the calls that wait for their turn
	early    []*jobCall            // the calls that wait for their period to begin
	strays   map[string]bool       // see noteStray
	sessions []*jobSession         // only in direct mode
	opening  string                // the request id that concurrent takes share, so that they open one session
	takes    int                   // in progress
	unclosed error
}

// jobRunner is what [jobs] know of the [runner].
type jobRunner interface {
	newRun(ctx context.Context, f func(context.Context, Token) error) *run
	released(h *holder, scope string) <-chan struct{}

	// For these, mu is held.
	startTaken(r *run, h *holder, s Scope, now core.Time, t Token)
	withdrawEnded()
	runFor(*logpb.Selector) *run
	gained(*holder, core.Time, Token)

	// These drive the lease of a [jobSession]. mu is held.
	addHolder(*holder)
	removeHolder(*holder)
	uses(*holder) bool
	flush(*holder, core.Time)
	watchLease(h *holder, now core.Time) (next core.Time)
	withholds(core.MemberMessage) bool
}

// jobService is what [jobs] know of the [caller].
type jobService interface {
	grpc.ClientConnInterface
	awaitsRenewal(error) bool
	registryContact() *overtime.Contact
}
