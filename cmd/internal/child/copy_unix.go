//go:build unix

package child

import (
	"context"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/core/store"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/network/overtime"
	"github.com/omnirelay/leadership/internal/server/api"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	holdFor      = time.Second // how long a request waits for the start, before it is told the reason for the delay
	retryAfter   = time.Second / 2
	reportWithin = 10 * time.Second
)

// servedCopy is one copy with its HTTP API. It keeps trying to open a store that is unreachable.
type servedCopy struct {
	logger   *slog.Logger
	cancel   context.CancelFunc
	contact  *overtime.Contact
	heldBack atomic.Pointer[func() bool] // whether a request still waits for old leases
	trouble  atomic.Pointer[core.Error]  // why it does not serve yet, or never will
	started  chan struct{}               // closed once the fields below are final; they are nil if the start has failed

	copy    *direct.Copy
	api     *api.Server
	handler http.Handler
}

func startCopy(s starter, ttl time.Duration, logger *slog.Logger) *servedCopy {
	ctx, cancel := context.WithCancel(context.Background())
	c := &servedCopy{logger: logger, cancel: cancel, contact: overtime.NewContact(), started: make(chan struct{})}
	c.trouble.Store(unavailable(s.String() + " has not answered yet"))
	go func() {
		defer close(c.started)
		if c.copy = c.open(ctx, s, ttl); c.copy != nil {
			c.api, c.handler = serveAPI(c.copy, ttl)
			c.handler = c.afterOldLeases(c.copy.NewSettlement(ctx), c.handler)
		}
	}()
	return c
}

func unavailable(why string) *core.Error {
	return &core.Error{Code: core.CodeUnavailable, Message: why}
}

// open returns nil if the settings are wrong, or ctx has ended.
func (c *servedCopy) open(ctx context.Context, s starter, ttl time.Duration) *direct.Copy {
	for {
		opened, err := s.Start(ctx, direct.Options{
			Member: client.Options{TTL: ttl, Logger: c.logger, Witness: client.NoWitness}, Contact: c.contact,
			OnRaiseWait: func(reason string) { c.trouble.Store(unavailable(reason)) },
		})
		if err == nil {
			return opened
		}
		if store.IsUnfit(err) || strings.Contains(err.Error(), "x509: ") { // gRPC keeps only the text of a certificate's error
			c.trouble.Store(&core.Error{Code: core.CodeInvalid, Field: "store", Message: err.Error()})
			return nil
		}
		c.trouble.Store(unavailable(err.Error()))
		if !backoff.Sleep(ctx, backoff.Jitter(retryAfter)) {
			return nil
		}
	}
}

// refused reports whether the start has failed for good.
func (c *servedCopy) refused() bool { return c.trouble.Load().Code == core.CodeInvalid }

// serveContact tells the parent's calls how much longer they may outlast their timeouts, unless the store answers again.
func (c *servedCopy) serveContact(w http.ResponseWriter) {
	remaining := c.contact.Remaining()
	if waits := c.heldBack.Load(); waits != nil && (*waits)() { // a timeout must end that wait
		remaining = 0
	}
	w.Header().Set("Content-Type", "application/json")
	_, _ = fmt.Fprintf(w, `{"remainingMs":%d}`, remaining.Milliseconds()) // the parent asks again
}

// loggedHeader tells the package that this process has logged the store's failure, and will log its end.
const loggedHeader = "Leadership-Failure-Logged"

func (c *servedCopy) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/contact" {
		c.serveContact(w)
		return
	}
	select {
	case <-c.started:
		if c.handler != nil {
			if c.copy.StoreFailure() != "" {
				w.Header().Set(loggedHeader, "true")
			}
			c.handler.ServeHTTP(w, r)
			return
		}
	case <-time.After(holdFor):
	}
	refuse(w, r, c.trouble.Load())
}

func (c *servedCopy) reportExit(ctx context.Context, key witness.Key) {
	c.cancel()
	if <-c.started; c.api == nil {
		return
	}
	var known bool
	o, _ := c.copy.API()
	o.Source.View(func(g *registry.Registry, _ replica.Status) {
		known = slices.ContainsFunc(g.WitnessedSessions(string(key)), func(id core.SessionID) bool {
			s, _ := g.Session(id)
			return s.Led+len(s.Stands) > 0 // an idle session blocks no scope
		})
	})
	if !known { // a session may have been opening, but an orderly exit must not wait long for a store that is down
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, holdFor)
		defer cancel()
	}
	for {
		_, err := c.api.ReportExit(ctx, &controlpb.ReportExitRequest{Key: string(key)})
		if err == nil || !known {
			return
		}
		if !backoff.Sleep(ctx, backoff.Jitter(retryAfter)) {
			c.logger.Warn("cannot report that the application has exited; scopes that it still led wait for their leases", "error", err)
			return
		}
	}
}

func (c *servedCopy) close() {
	c.cancel()
	if <-c.started; c.copy != nil {
		_ = c.copy.Client.Close() // it has no session
	}
}
