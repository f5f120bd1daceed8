// Package issuerkeys keeps a node's copy of the keys that a token issuer publishes at a URL. It fetches them in the
// background and stores the last good ones, so that reading them never waits for the issuer.
//
// It does not use go-oidc, whose key set is fetched only for an unknown key id, and would keep a withdrawn key.
package issuerkeys

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/auth/trust"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/watched"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// RefreshEvery is how often keys are fetched although no token asks for them.
	RefreshEvery = watched.DefaultMaxAge
	// oldAfter is the age from which keys that cannot be fetched are a problem. A refused key set is a problem at once.
	oldAfter = 3 * RefreshEvery
	// fetchTimeout bounds one fetch with its discovery, and a caller's wait for one.
	fetchTimeout = watched.DefaultFetchTimeout
	// maxWaiting limits the callers that wait for one issuer.
	maxWaiting = 256
	// pauseFactor makes the pause after a fetch longer than the fetch, so that a slow issuer gets fewer requests.
	pauseFactor = 4
)

// pauses are the shortest times between fetches, by the number of failures in a row.
var pauses = backoff.Policy{First: time.Second, Max: watched.MinRefresh}

// Origin identifies a set of keys. Keys from one origin are never used for another.
type Origin struct {
	Issuer string
	URL    string // empty: OpenID Connect discovery finds it
	Bearer bool   // the keys are those of access.bearer
}

// Format returns which keys count. The tokens of access.bearer state their own rights, so an upgrade must not put a
// key to use that an earlier release ignored.
func (o Origin) Format() jwks.Format {
	return jwks.Format{MaxKeys: 64, MaxBytes: 256 << 10, Extended: !o.Bearer}
}

// Machine is the node's disk and network. The zero value stores nothing.
type Machine struct {
	DataDir string
	Dial    resolve.DialFunc // nil: the real network
}

// Credentials returns the CAs to trust for a fetch, or nil for the system's, and the token to send, if any.
type Credentials func() (roots *x509.CertPool, token string)

// Remote holds the keys of one origin. It is safe for concurrent use.
type Remote struct {
	origin  Origin
	machine Machine
	logger  *slog.Logger
	changed func()
	keys    atomic.Pointer[jwks.Set]
	wanted  chan struct{} // holds one if a fetch was asked for
	waiting chan struct{} // holds one for each waiting caller
	ctx     context.Context
	stop    context.CancelFunc
	start   sync.Once
	running sync.WaitGroup

	// Only the goroutine that fetches uses these.
	discovered   string
	discoveredAt time.Time
	savedKeys    *jwks.Set

	mu          sync.Mutex
	credentials Credentials
	next        chan struct{} // closed at the end of the first fetch that has not begun yet
	ended       chan struct{} // closed at the end of any fetch
	fetched     time.Time
	savedAt     time.Time // zero if no file holds the keys
	fetchErr    error
	refused     bool // a key set was refused since the last successful fetch
	fileErr     error
}

// Open reads the stored keys, and fetches nothing before [Remote.Start]. The Remote calls changed when it has fetched
// other keys. Call [Remote.Reload] before using it, and close it afterwards.
func (m Machine) Open(o Origin, logger *slog.Logger, changed func()) *Remote {
	r := &Remote{origin: o, machine: m, logger: logger, changed: changed, wanted: make(chan struct{}, 1), waiting: make(chan struct{}, maxWaiting),
		next: make(chan struct{}), ended: make(chan struct{})}
	r.ctx, r.stop = context.WithCancel(context.Background())
	if r.fileErr = r.load(); r.fileErr != nil {
		logger.Warn("the stored keys of an issuer are refused", "issuer", o.Issuer, "error", r.fileErr)
	}
	return r
}

// Origin returns where the keys come from.
func (r *Remote) Origin() Origin { return r.origin }

// Keys returns the last good keys, or nil.
func (r *Remote) Keys() *jwks.Set { return r.keys.Load() }

// Start begins to fetch. Further calls do nothing.
func (r *Remote) Start() { r.start.Do(func() { r.running.Go(r.run) }) }

// Close ends the fetching, and waits for that.
func (r *Remote) Close() {
	r.stop()
	r.start.Do(func() {})
	r.running.Wait()
}

// Reload sets the credentials and asks for a fetch. It discards the keys if an operator has deleted their file.
func (r *Remote) Reload(c Credentials) {
	r.mu.Lock()
	r.credentials = c
	savedAt := r.savedAt
	r.mu.Unlock()
	if !savedAt.IsZero() && r.deleted() {
		r.logger.Warn("the keys of an issuer are discarded, because their file was deleted", "issuer", r.origin.Issuer)
		r.keys.Store(nil)
	}
	r.ask()
}

func (r *Remote) ask() {
	select {
	case r.wanted <- struct{}{}:
	default:
	}
}

// Await waits until has accepts the keys, or until a fetch that began after the call has succeeded. All callers share
// that fetch, so none can use up another's chance. Await returns false if it cannot tell what the issuer publishes now,
// and does so at once while the issuer is failing.
func (r *Remote) Await(ctx context.Context, has func(*jwks.Set) bool) bool {
	r.mu.Lock()
	next := r.next
	r.ask()
	r.mu.Unlock()
	r.Start()
	select {
	case r.waiting <- struct{}{}:
		defer func() { <-r.waiting }()
	default:
		return false
	}
	for timeout := time.After(fetchTimeout); ; {
		r.mu.Lock()
		ended, failing, done := r.ended, r.fetchErr != nil, isClosed(next)
		r.mu.Unlock()
		if found := has(r.Keys()); found || failing || done {
			return found || !failing
		}
		select {
		case <-ended:
			continue
		case <-timeout:
		case <-ctx.Done():
		case <-r.ctx.Done():
		}
		return false
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

func (r *Remote) run() {
	for failures := 0; ; {
		began := time.Now()
		if failures++; r.refresh() {
			failures = 0
		}
		if !backoff.Sleep(r.ctx, max(pauses.Delay(failures+1), pauseFactor*min(time.Since(began), fetchTimeout))) {
			return
		}
		// Unless a caller needs it, a failing issuer is asked less and less often.
		idle := RefreshEvery
		if failures > 0 {
			idle = backoff.Policy{First: time.Second, Max: time.Minute}.Delay(failures)
		}
		select {
		case <-r.wanted:
		case <-time.After(time.Until(began.Add(idle))):
		case <-r.ctx.Done():
			return
		}
	}
}

// refresh makes one fetch, and reports whether it succeeded.
func (r *Remote) refresh() bool {
	r.mu.Lock()
	done, credentials, failedBefore := r.next, r.credentials, r.fetchErr != nil
	r.next = make(chan struct{})
	select {
	case <-r.wanted:
	default:
	}
	r.mu.Unlock()

	data, keys, err := r.fetch(credentials())
	switch {
	case r.ctx.Err() != nil:
		return false
	case err != nil && !failedBefore:
		r.logger.Warn("the keys of an issuer cannot be fetched; any earlier keys stay active", "issuer", r.origin.Issuer, "error", err)
	case err == nil && (failedBefore || !keys.Identical(r.Keys())):
		r.logger.Info("the keys of an issuer were fetched", "issuer", r.origin.Issuer)
		r.keys.Store(keys)
		r.changed()
	}
	r.finish(done, err)
	if err == nil {
		r.save(data, keys)
	}
	return err == nil
}

func (r *Remote) finish(done chan struct{}, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.fetchErr = err; err == nil {
		r.fetched = time.Now()
	}
	r.refused = err != nil && (r.refused || errors.Is(err, errRefused))
	close(done)
	close(r.ended)
	r.ended = make(chan struct{})
}

// Problems reports missing or old keys, a failing fetch, and a file that cannot be used. setting names the issuer.
func (r *Remote) Problems(setting string) (all []trust.Problem) {
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case r.Keys() == nil:
		all = trust.Report(trust.KeysMissing, setting, cmp.Or(r.fetchErr, errors.New("the first fetch has not ended yet")))
	case r.refused, r.fetchErr != nil && time.Since(r.fetched).Abs() >= oldAfter:
		all = trust.Report(trust.KeysOld, setting, fmt.Errorf("last fetched at %s: %w", r.fetched.UTC().Format(time.RFC3339), r.fetchErr))
	default:
		all = trust.Report(trust.FetchFailing, setting, r.fetchErr)
	}
	return append(all, trust.Report(trust.KeysNotStored, setting, r.fileErr)...)
}
