package fence

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"reflect"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Claims are what the registry signed.
//
// Deprecated: Use [Authority].
type Claims = Authority

// VerifierFunc is a function that verifies signed tokens.
//
// Deprecated: Use [Verifier].
type VerifierFunc = Verifier

// Verify calls v.
//
// Deprecated: Call v directly.
func (v Verifier) Verify(ctx context.Context, token string) (Authority, error) { return v(ctx, token) }

// AuthorityFunc reports whether the authority in ctx is still held.
//
// Deprecated: Use [HeldBy].
type AuthorityFunc = func(ctx context.Context) error

// OutgoingOption is an option for outgoing calls.
//
// Deprecated: Use [HeldBy].
type OutgoingOption = HeldBy

// Needed refuses an outgoing call whose context carries no authority, with a *[MissingError].
//
// Deprecated: Check [From] before the call.
func Needed() OutgoingOption { return needed }

func needed(context.Context) error { return nil }

// unstamped refuses a call without an authority if Needed is among the checks. Other checks never run for such a call,
// so Needed is recognized by its address.
func unstamped(checks []HeldBy) error {
	address := reflect.ValueOf(needed).Pointer()
	if slices.ContainsFunc(checks, func(h HeldBy) bool { return reflect.ValueOf(h).Pointer() == address }) {
		return &refusal{missing(ScopeHeader)}
	}
	return nil
}

// These are the domain and the reasons of a refusal's ErrorInfo.
//
// Deprecated: Use [StaleFrom] and [StaleResponse], or compare with the documented strings.
const (
	Domain          = wire.ErrorDomain
	ReasonStale     = "stale-token"
	ReasonMissing   = "authority-missing"
	ReasonMalformed = "authority-invalid"
	ReasonToken     = "token-invalid"
	ReasonScope     = "scope-mismatch"
	ReasonNotReady  = "guard-not-ready"
	ReasonLimit     = "limit"
	ReasonLost      = "authority-lost"
)

// MissingError refuses a call that carries no authority.
//
// Deprecated: Look for a *[core.Error] with the code "authority-missing".
type MissingError struct {
	Header string // the first missing header
}

func (e *MissingError) Error() string { return "the call names no leader: " + e.Header + " is missing" }

// TokenError refuses a call whose signed token is invalid or contradicts the other headers.
//
// Deprecated: Look for a *[core.Error] with the code "token-invalid".
type TokenError struct {
	Why error
}

func (e *TokenError) Error() string { return "the leadership token is not valid: " + e.Why.Error() }

// Unwrap returns the error of the [Verifier].
func (e *TokenError) Unwrap() error { return e.Why }

// ScopeError refuses a call from the leader of one scope that acts on another.
//
// Deprecated: Look for a *[core.Error] with the code "scope-mismatch".
type ScopeError struct {
	Scope string // the scope that the caller leads
	Want  string // the scope that the call acts on
}

func (e *ScopeError) Error() string {
	return fmt.Sprintf("a leader of %q may not act on %q", e.Scope, clip(e.Want))
}

// typedError is a *core.Error together with the deprecated type that means the same.
type typedError struct {
	error
	typed error
}

func (e *typedError) Unwrap() []error { return []error{e.error, e.typed} }

func reasonOfType(err error) core.Code {
	switch {
	case errors.As(err, new(*MissingError)):
		return reasonMissing
	case errors.As(err, new(*TokenError)):
		return reasonToken
	case errors.As(err, new(*ScopeError)):
		return reasonScope
	}
	return ""
}

// serves refuses a scope that Options.Scopes excludes.
func (o *Options) serves(scope string) error {
	if o.Scopes == nil || o.Scopes(scope) {
		return nil
	}
	return &ScopeError{Scope: scope, Want: "this resource"}
}

// Action is a running action of a leader. No action with a higher fencing token begins in its scope until it ends.
//
// Deprecated: Use [Guard.Do].
type Action struct {
	action *action
	end    sync.Once
}

// Begin admits an action, which the caller must end. It returns the errors of [Guard.Do].
//
// Deprecated: Use [Guard.Do].
func (g *Guard) Begin(ctx context.Context, scope string, fence uint64) (*Action, error) {
	a, err := g.begin(ctx, scope, fence)
	if err != nil {
		return nil, err
	}
	return &Action{action: a}, nil
}

// Context is cancelled when a higher fencing token arrives, when the caller's context ends, and by [Action.End].
func (a *Action) Context() context.Context { return a.action.ctx }

// End reports that all work of the action has stopped. It may be called more than once.
func (a *Action) End() { a.end.Do(a.action.end) }

// Stale returns a *[core.StaleError] once a higher fencing token has arrived, and nil before.
func (a *Action) Stale() error {
	if stale, ok := errors.AsType[*core.StaleError](cmp.Or(a.action.overtaken(), context.Cause(a.Context()))); ok {
		return stale
	}
	return nil
}

// Counts are a guard's decisions since it was created.
//
// Deprecated: Count the results of your handlers.
type Counts struct {
	Admitted uint64 // admitted actions
	Stale    uint64 // actions refused or cancelled for a stale fencing token
	Other    uint64 // actions refused for another reason
}

// Counts returns the guard's decisions so far.
//
// Deprecated: Count the results of your handlers.
func (g *Guard) Counts() Counts {
	return Counts{Admitted: g.counters.admitted.Load(), Stale: g.counters.stale.Load(), Other: g.counters.other.Load()}
}

type counters struct{ admitted, stale, other atomic.Uint64 }

func (c *counters) admission(err error) {
	if c.refusal(err) == nil {
		c.admitted.Add(1)
	}
}

// refusal counts err, unless it is nil, and returns it.
func (c *counters) refusal(err error) error {
	if _, stale := errors.AsType[*core.StaleError](err); stale {
		c.stale.Add(1)
	} else if err != nil {
		c.other.Add(1)
	}
	return err
}

// Lister lists the current leaders.
//
// Deprecated: Use [Registry].
type Lister = Registry

// Leaders are the registry's leaders at one revision.
//
// Deprecated: Use [Options.Registry].
type Leaders struct {
	// Fences holds the fencing token of every scope that has a leader.
	Fences map[string]uint64
	// Last is the highest token ever issued in any scope. If it is 0, scopes without a leader are refused until a later
	// answer includes them.
	Last uint64
	// Revision is used only for logging.
	Revision uint64
}

// Seeder reads the current leaders. The read must be linearizable, or stale leaders could be admitted.
//
// Deprecated: Use [Options.Registry].
type Seeder func(ctx context.Context) (Leaders, error)

// SeedFrom returns a Seeder that reads from the registry.
//
// Deprecated: Use [Options.Registry].
func SeedFrom(registry Lister) Seeder {
	return func(ctx context.Context) (Leaders, error) {
		first := &firstPage{Registry: registry}
		led, last, err := leaders(ctx, first)
		if last == 0 { // the registry does not report it, so leaders has left out every token
			for _, t := range first.page.GetTokens() {
				if err == nil {
					led[t.GetScope()] = uint64(t.GetFenceToken())
				}
			}
		}
		return Leaders{Fences: led, Last: last, Revision: first.page.GetRevision()}, err
	}
}

// firstPage remembers the first answer of a Registry.
type firstPage struct {
	Registry
	page *controlpb.ListLeadersResponse
}

func (f *firstPage) ListLeaders(ctx context.Context, in *controlpb.ListLeadersRequest, opts ...grpc.CallOption) (*controlpb.ListLeadersResponse, error) {
	page, err := f.Registry.ListLeaders(ctx, in, opts...)
	f.page = cmp.Or(f.page, page)
	return page, err
}

// Seed calls [Options.Seeder] until it answers or ctx ends. Without Seed, the first guarded call starts the seeding and
// is refused.
//
// Deprecated: Use [Options.Registry].
func (g *Guard) Seed(ctx context.Context) error {
	if g.o.Seeder == nil {
		return errors.New("fence: Options.Seeder is missing")
	}
	for failures := 1; ; failures++ {
		err := g.seedOnce(ctx)
		if err == nil {
			return nil
		}
		if !backoff.Sleep(ctx, retryPause(failures)) {
			return fmt.Errorf("fence: not seeded: %w: %w", ctx.Err(), err)
		}
	}
}

// seeding is the state of Options.Seeder, under the guard's lock.
type seeding struct {
	named    map[string]bool // the scopes of all answers; nil before the first
	running  bool
	failed   error
	next     time.Time // when it may run again
	failures int
}

// seeded returns nil if the guard knows enough about the scope. Otherwise it starts the Seeder.
func (g *Guard) seeded(scope string) error {
	s := &g.seed
	if g.o.Seeder == nil || s.named != nil && (g.o.Marks != nil || g.floor != 0 || s.named[scope]) {
		return nil
	}
	if !s.running && !time.Now().Before(s.next) {
		s.running = true
		go func() {
			err := g.seedOnce(context.Background())
			g.mu.Lock()
			defer g.mu.Unlock()
			if s.failures++; err == nil {
				s.failures = 1
			}
			s.running, s.failed, s.next = false, err, time.Now().Add(retryPause(s.failures))
		}()
	}
	return &NotReadyError{Reason: fmt.Sprintf("the registry has not reported a leader of %q yet", scope), RetryAfter: max(comeBack, time.Until(s.next)), Why: s.failed}
}

func (g *Guard) seedOnce(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(g.o.SeedTimeout, 5*time.Second))
	defer cancel()
	l, err := g.o.Seeder(ctx)
	if err == nil {
		err = cmp.Or(checkAll(l.Fences), Check(core.GlobalControl, max(l.Last, l.Last+1)))
	}
	if err == nil {
		err = g.learn(l)
	}
	if err != nil {
		g.o.Logger.Warn("the fencing guard could not be seeded", "error", err)
		return err
	}
	g.o.Logger.Info("the fencing guard is seeded", "revision", l.Revision, "scopes", len(l.Fences), "last", l.Last)
	return nil
}

// learn raises the marks. In a scope without a leader, every token up to l.Last is stale.
func (g *Guard) learn(l Leaders) error {
	named := map[string]bool{}
	for scope, fence := range l.Fences {
		if l.Last != 0 && fence > l.Last {
			return fmt.Errorf("the fencing token %d of %q is above the highest one issued, %d", fence, scope, l.Last)
		}
		named[scope] = g.o.serves(scope) == nil
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for scope, served := range named {
		if !served {
			delete(named, scope)
		} else if err := g.observe(scope, l.Fences[scope]); err != nil {
			return fmt.Errorf("scope %q: %w", scope, err)
		}
	}
	if l.Last != 0 {
		for scope := range g.marks.Marks() {
			if l.Fences[scope] == 0 {
				_ = g.observe(scope, l.Last+1) // a known scope and a checked token
			}
		}
		g.floor = max(g.floor, l.Last+1)
	}
	for scope := range g.seed.named {
		named[scope] = true
	}
	g.seed.named = named
	return nil
}

// retryPause returns the pause after a number of consecutive failures.
func retryPause(failures int) time.Duration {
	return backoff.Jitter(backoff.Policy{First: 200 * time.Millisecond, Max: 5 * time.Second}.Delay(failures))
}

// Subscriber opens event streams. A [controlpb.LeadershipControlServiceClient] implements it.
//
// Deprecated: Pass the events of the client SDK to [Guard.Observe].
type Subscriber interface {
	Subscribe(ctx context.Context, in *controlpb.LeadershipSubscribeRequest, opts ...grpc.CallOption) (grpc.ServerStreamingClient[controlpb.LeadershipEvent], error)
}

const followHeartbeatMs = 3000

// Follow raises the marks from the registry's events, so that a former leader is refused before its successor's first
// call. It resumes a broken or silent stream, and returns the error of ctx when ctx ends.
//
// Deprecated: Pass the events of the client SDK to [Guard.Observe].
func (g *Guard) Follow(ctx context.Context, from Subscriber) error {
	var last *controlpb.LeadershipEvent // the last one with a cursor
	failures := 0
	follow := func() error {
		ctx, cancel := context.WithCancel(ctx) // ends the stream
		defer cancel()
		stream, err := from.Subscribe(ctx, &controlpb.LeadershipSubscribeRequest{
			FromRevision: last.GetRevision(), FromOrdinal: last.GetOrdinal(), HeartbeatMs: followHeartbeatMs,
		})
		silent, beating := time.AfterFunc(math.MaxInt64, cancel), false // older nodes send no heartbeats
		defer silent.Stop()
		for err == nil {
			var e *controlpb.LeadershipEvent
			if e, err = stream.Recv(); err == nil {
				if beating = beating || wire.IsHeartbeat(e); beating {
					silent.Reset(3 * followHeartbeatMs * time.Millisecond)
				}
				failures = 0
				g.observeEvent(e)
				if e.GetRevision() != 0 {
					last = e
				}
			}
		}
		return err
	}
	for {
		if err := follow(); ctx.Err() == nil {
			g.o.Logger.Info("the event stream of the fencing guard ended; subscribing again", "error", err)
		}
		if failures++; !backoff.Sleep(ctx, retryPause(failures)) {
			return ctx.Err()
		}
	}
}

func (g *Guard) observeEvent(e *controlpb.LeadershipEvent) {
	t := e.GetToken()
	if t == nil {
		return
	}
	fence := uint64(max(t.GetFenceToken(), 0))
	switch e.GetKind() {
	case controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_LOST,
		controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_EXPIRED,
		controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_STEPPED_DOWN:
		fence += min(fence, 1) // this token is stale now; 0 stays invalid
	}
	if err := g.Observe(t.GetScope(), fence); err != nil {
		g.o.Logger.Warn("the fencing guard ignored an event", "scope", e.GetScope(), "error", err)
	}
}
