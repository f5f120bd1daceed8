package client

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/clock"
)

// common is what all parts of a [Client] share: its settings, its lifetime and its lock.
//
// mu guards the changing fields of every part, of their runs, calls and links, and of every [lease.Member], so that a message and
// all its effects are one step. A comment says "mu is held" where the caller must hold it. [connections], [endpoints] and [nodes]
// have locks of their own, which may be taken while mu is held, and that of nodes also under that of endpoints. The lock of the
// [reporter] is taken without mu, because OnWaiting may call the client.
type common struct {
	o      Options
	logger *slog.Logger
	clock  clock.Source
	lack   string // why the cluster file lets this client only read; empty: it does not

	// The first welcome completes the settings.
	raisedTTL     atomic.Int64 // the result of Options.RaiseTTL in nanoseconds
	learnedMember atomic.Pointer[string]

	ctx      context.Context // of everything that runs for this client
	tasks    sync.WaitGroup
	stopping chan struct{} // closed when Close begins
	wanting  chan struct{} // holds a token when the result of Waiting may have changed

	mu      sync.Mutex
	closing bool
}

func (c *common) memberID() string {
	if learned := c.learnedMember.Load(); learned != nil {
		return *learned
	}
	return c.o.MemberID
}

// ttl returns the TTL of the client's sessions.
func (c *common) ttl() time.Duration { return max(c.o.TTL, time.Duration(c.raisedTTL.Load())) }

// mayStand is nil unless the client is closed, or made to watch only. mu is held.
func (c *common) mayStand() error {
	switch {
	case c.closing:
		return ErrClosed
	case c.lack != "":
		return errors.New(c.lack)
	case !c.o.campaigns():
		return errors.New("memberId: not set, so this client can only watch; set Options.MemberID or use a member's certificate")
	}
	return nil
}

// mayCampaign is like mayStand, and also refuses a TTL that only jobs can have. mu is held.
func (c *common) mayCampaign() error {
	if c.o.Copy != nil && core.IsJobLease(c.o.Copy.JobTTL()) {
		return fmt.Errorf("ttl: %v; in direct mode only jobs can have more than %v, so open another client for this scope", c.o.Copy.JobTTL(), core.MaxDirectTTL)
	}
	return c.mayStand()
}

// signal leaves a token in a channel that has room for one.
func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}
