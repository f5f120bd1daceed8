// Package renewal moves a caller to new connections when its certificate is renewed. A node judges a connection by the certificate
// of its handshake: it warns of that certificate's expiry, and then refuses the calls, even if the files were renewed long ago.
package renewal

import (
	"cmp"
	"context"
	"log/slog"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// warnOfExpiryEvery is how often a certificate that should have been renewed is logged.
const warnOfExpiryEvery = 24 * time.Hour

// checkRenewalEvery is how often a client that only reads streams looks for a renewed certificate, once it needs one.
const checkRenewalEvery = 5 * time.Second

// A trial connection shows whether a node accepts a renewed certificate.
const (
	trialTimeout      = 5 * time.Second
	longestTrialPause = time.Minute
	warnOfTrialEvery  = time.Hour
)

// ErrRenewed ends a call or stream whose connection has a replaced certificate. The caller should repeat it on a new connection.
var ErrRenewed = status.Error(codes.Unavailable, "the client's certificate was renewed or has expired; reconnect")

// Tracker decides when a client's connections are replaced. Each message that a member sends makes it check. Call either
// [Tracker.Dialer] or [Tracker.Transport], and only once.
type Tracker struct {
	validity func() (from, until time.Time) // of the certificate in the files
	logger   *slog.Logger
	call     func(ctx context.Context, endpoint string) error // makes a trial

	mu      sync.Mutex
	current *generation
	warned  time.Time
	trials  trials
}

// trials paces the attempts to connect with one renewed certificate.
type trials struct {
	until  time.Time // when that certificate expires
	next   time.Time
	pause  time.Duration
	warned time.Time
}

// generation is the period in which connections are made with one certificate.
type generation struct {
	until     time.Time // when the certificate expires
	warnFrom  time.Time
	checkFrom time.Time // before warnFrom, so that nodes do not warn of a certificate that was renewed in time
	ctx       context.Context
	end       context.CancelFunc
}

// New returns a tracker. validity must return the period of the certificate that a new connection would present.
func New(validity func() (from, until time.Time), logger *slog.Logger) *Tracker {
	return &Tracker{validity: validity, logger: cmp.Or(logger, slog.Default()), current: newGeneration(validity())}
}

func newGeneration(from, until time.Time) *generation {
	g := &generation{until: until, warnFrom: transport.RenewBy(from, until)}
	// Members whose certificates were issued together must not all reconnect at once.
	g.checkFrom = g.warnFrom.Add(-backoff.Jitter(max(until.Sub(g.warnFrom)/4, time.Second)))
	g.ctx, g.end = context.WithCancel(context.Background())
	return g
}

// generation returns the current generation. It begins a new one if the certificate has expired or was refused, and the files hold
// another. If the certificate is only near its expiry, it starts a trial of a better one at endpoint, unless that is empty.
func (r *Tracker) generation(endpoint string, refused bool) *generation {
	r.mu.Lock()
	defer r.mu.Unlock()
	g, now := r.current, time.Now()
	if !refused && now.Before(g.checkFrom) {
		return g
	}
	from, until := r.validity()
	switch usable := !now.Before(from); {
	case usable && (refused && !until.Equal(g.until) || now.After(g.until) && until.After(g.until)):
		r.begin(from, until)
	case usable && until.After(g.until):
		if endpoint != "" && r.trials.start(now, until) {
			go r.try(endpoint, g, until)
		}
	case now.After(g.warnFrom) && now.Before(g.until) && now.Sub(r.warned) >= warnOfExpiryEvery:
		r.warned = now
		r.logger.Warn("the certificate of this client expires soon", "expires", g.until, "todo", "renew its files; no restart is needed")
	}
	return r.current
}

// begin ends the current generation. The caller must hold r.mu.
func (r *Tracker) begin(from, until time.Time) {
	r.current.end()
	r.current, r.warned = newGeneration(from, until), time.Time{}
}

// start reports whether a trial of the certificate that expires at until is due, and if so schedules the next.
func (t *trials) start(now, until time.Time) bool {
	if !until.Equal(t.until) {
		*t = trials{until: until, pause: trialTimeout}
	}
	if now.Before(t.next) {
		return false
	}
	t.next, t.pause = now.Add(t.pause), min(2*t.pause, longestTrialPause)
	return true
}

// try ends g if a node accepts the certificate that expires at tried. Otherwise the working connections stay in use. It makes a
// call on a new connection, because in TLS 1.3 a client's handshake ends before the node has checked its certificate.
func (r *Tracker) try(endpoint string, g *generation, tried time.Time) {
	ctx, cancel := context.WithTimeout(g.ctx, trialTimeout)
	defer cancel()
	err := r.call(ctx, endpoint)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch from, until := r.validity(); {
	case r.current != g || !until.Equal(tried): // the result is outdated
	case err == nil:
		r.begin(from, until)
	case time.Since(r.trials.warned) >= warnOfTrialEvery:
		r.trials.warned = time.Now()
		r.logger.Warn("cannot connect with the renewed certificate; keeping the open connections and retrying", "node", endpoint,
			"error", err, "todo", "make the nodes accept it before the old one expires", "expires", g.until)
	}
}

// follow keeps checking for a renewal until ctx ends. A router or watcher may send nothing for weeks.
func (r *Tracker) follow(ctx context.Context, endpoint string, g *generation) {
	for backoff.Sleep(ctx, max(time.Until(g.checkFrom), checkRenewalEvery)) {
		r.generation(endpoint, false)
	}
}

// endWith calls end when g is over, unless ctx has ended first. It is for a stream whose reader can resume.
func (r *Tracker) endWith(ctx context.Context, endpoint string, g *generation, end func()) {
	forget := context.AfterFunc(g.ctx, end)
	context.AfterFunc(ctx, func() { forget() })
	go r.follow(ctx, endpoint, g)
}
