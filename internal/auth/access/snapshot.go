package access

import (
	"cmp"
	"crypto/x509"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/auth/issuerkeys"
	"github.com/omnirelay/leadership/internal/auth/jwks"
	"github.com/omnirelay/leadership/internal/auth/trust"
)

// rules are an immutable snapshot of the grants, CAs and keys. Each call is judged by one snapshot.
type rules struct {
	Options
	own      *x509.CertPool // the cluster's CAs; nil if they are unknown
	all      *x509.CertPool // those, and the issuers' CAs
	sources  []trusted      // the issuers in order, and then Bearer if it is set
	merged   *sync.Map      // the members that warnOfMerge has logged
	replaced chan struct{}  // closed when another snapshot becomes active
}

// trusted is what a source held when the snapshot was taken. A source keeps its last valid content, so one broken file
// neither revokes anybody nor delays a revocation in another file.
type trusted struct {
	*source
	roots []*x509.Certificate
	keys  *jwks.Set
}

func (t trusted) equal(other trusted) bool {
	return t.source == other.source && slices.EqualFunc(t.roots, other.roots, (*x509.Certificate).Equal) && t.keys == other.keys
}

// Set replaces the options for all later calls and for the streams that use [Follow]. If it fails, nothing changes.
// Fetched keys stay active as long as their issuer and URL are unchanged.
func (a *Authenticator) Set(o Options) error {
	if o.now == nil {
		o.now = time.Now
	}
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	if err := o.check(); err != nil {
		return fmt.Errorf("access: %w", err)
	}
	sources, err := openSources(o)
	if err != nil {
		return fmt.Errorf("access: %w", err)
	}
	a.setting.Lock()
	defer a.setting.Unlock()
	before := cmp.Or(a.rules.Load(), &rules{}).remotes()
	a.connect(o, sources, before)
	next := a.activate(&rules{Options: o, sources: sources, merged: new(sync.Map)})
	for _, remote := range before {
		if !slices.Contains(next.remotes(), remote) {
			remote.Close()
		}
	}
	a.fetch()
	return nil
}

// connect gives the sources with a URL their keys, and keeps those that are known already. a.setting is held.
func (a *Authenticator) connect(o Options, sources []trusted, known []*issuerkeys.Remote) {
	for _, s := range sources {
		if !s.isRemote() {
			continue
		}
		at := slices.IndexFunc(known, func(r *issuerkeys.Remote) bool { return r.Origin() == s.origin() })
		if at < 0 {
			at, known = len(known), append(known, o.Machine.Open(s.origin(), o.Logger, func() { a.refresh() }))
		}
		s.remote = known[at]
		s.remote.Reload(s.credentials)
	}
}

func (r *rules) remotes() (all []*issuerkeys.Remote) {
	for _, t := range r.sources {
		if t.remote != nil {
			all = append(all, t.remote)
		}
	}
	return all
}

// refresh returns a snapshot of what the files hold now.
func (a *Authenticator) refresh() *rules { return a.activate(nil) }

// activate takes a snapshot with new settings, or with the active ones if settings is nil. It holds no lock while it reads
// files, and starts over if another snapshot became active meanwhile, which may have newer content.
func (a *Authenticator) activate(settings *rules) *rules {
	for {
		active := a.rules.Load()
		next := *cmp.Or(settings, active)
		if next.own = a.handshakeRoots.Load(); next.Roots != nil {
			next.own = next.Roots()
		}
		next.sources = slices.Clone(next.sources)
		for i, t := range next.sources {
			next.sources[i] = t.read()
		}
		if settings == nil && next.own.Equal(active.own) && slices.EqualFunc(next.sources, active.sources, trusted.equal) {
			return active
		}
		next.all, next.replaced = next.withIssuers(cmp.Or(next.own, x509.NewCertPool())), make(chan struct{})
		if a.rules.CompareAndSwap(active, &next) {
			if active != nil {
				close(active.replaced)
			}
			return &next
		}
	}
}

// Start fetches the issuers' keys in the background from now on. Without it, an issuer's first token starts that.
func (a *Authenticator) Start() {
	a.setting.Lock()
	defer a.setting.Unlock()
	a.started = true
	a.fetch()
}

// fetch starts the remotes, unless the options are only being checked. a.setting is held.
func (a *Authenticator) fetch() {
	if !a.started {
		return
	}
	r := a.rules.Load()
	if err := r.Machine.Prune(r.remotes()); err != nil {
		r.Logger.Warn("cannot delete the stored keys of a former issuer", "error", err)
	}
	for _, remote := range r.remotes() {
		remote.Start()
	}
}

// Refresh applies the files that have changed, also to open connections and streams. It returns the files that it refuses
// and the keys that are missing or old.
func (a *Authenticator) Refresh() (problems []trust.Problem) {
	for _, t := range a.refresh().sources {
		problems = append(problems, t.problems()...)
	}
	return problems
}

// Close ends what runs in the background.
func (a *Authenticator) Close() {
	a.setting.Lock()
	defer a.setting.Unlock()
	for _, remote := range a.rules.Load().remotes() {
		remote.Close()
	}
}
