package watched

import (
	"cmp"
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net/url"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/network/download"
	"github.com/omnirelay/leadership/internal/text/inputfile"
)

// How a URL is fetched.
const (
	DefaultFetchTimeout = 5 * time.Second
	DefaultMaxAge       = 5 * time.Minute  // after which it is fetched again
	MinRefresh          = 10 * time.Second // between two fetches, whatever asks for them
)

// Source says where content is published, and how to fetch it.
type Source struct {
	Location string           // a file, or an https URL
	TLS      *tls.Config      // roots and client certificate for a URL; nil: the system's
	Timeout  time.Duration    // of one fetch; 0: DefaultFetchTimeout
	Logger   *slog.Logger     // nil: silent
	Now      func() time.Time // nil: time.Now

	CAFile     string        // a PEM file that replaces the roots of TLS; it is read for each fetch
	TokenFile  string        // contains a bearer token for the URL; it is read for each fetch
	MaxAge     time.Duration // after which a URL is fetched again; 0: DefaultMaxAge
	MinRefresh time.Duration // the shortest time between two fetches; 0: MinRefresh
}

// URL is what was fetched from an URL: again when it is old, or lacks what somebody looks for, but
// nobody can make it fetch more often than MinRefresh. Safe for concurrent use.
type URL[T any] struct {
	o     Source
	what  string
	most  int
	parse func([]byte) (T, error)
	ctx   context.Context // ends with Close
	stop  context.CancelFunc

	mu      sync.Mutex
	content T
	fetched time.Time     // when content was; zero: never
	tried   time.Time     // when the last fetch began
	failed  error         // of the last fetch
	running chan struct{} // closed when the fetch under way ends; nil: none is
}

// Fetch checks the options, and fetches nothing before the first Get. what names the content in
// the log, like "the keys"; parse must refuse more than most bytes, which it gets cut off. Close it.
func Fetch[T any](what string, o Source, most int, parse func([]byte) (T, error)) (*URL[T], error) {
	if u, err := url.Parse(o.Location); err != nil || u.Scheme != "https" || u.Hostname() == "" || u.User != nil {
		return nil, fmt.Errorf("%s: URL %q: want https://HOST/PATH without a user: without TLS, anyone on the network could forge the response", what, o.Location)
	}
	if o.Timeout < 0 {
		return nil, fmt.Errorf("%s: timeout %v; want more than 0", what, o.Timeout)
	}
	if min(o.MaxAge, o.MinRefresh) < 0 {
		return nil, fmt.Errorf("%s: max age %v and min refresh %v; want more than 0", what, o.MaxAge, o.MinRefresh)
	}
	if o.TokenFile != "" {
		if _, err := readToken(o.TokenFile); err != nil {
			return nil, fmt.Errorf("%s: %w", what, err)
		}
	}
	o.MaxAge, o.MinRefresh = cmp.Or(o.MaxAge, DefaultMaxAge), cmp.Or(o.MinRefresh, MinRefresh)
	if o.Now == nil {
		o.Now = time.Now
	}
	u := &URL[T]{o: o, what: what, most: most, parse: parse}
	u.ctx, u.stop = context.WithCancel(context.Background())
	return u, nil
}

// Close ends a fetch under way. What was fetched before stays in force.
func (u *URL[T]) Close() { u.stop() }

// Get returns what is in force; an error only when nothing was ever fetched. It waits for a fetch,
// at most Timeout and ctx, only when the content lacks what the caller looks for, or is twice as
// old as it may be though nothing failed: a URL that is down delays nobody who finds it.
func (u *URL[T]) Get(ctx context.Context, has func(T) bool) (content T, err error) {
	if running := u.look(has); running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return content, fmt.Errorf("%s were not fetched in time: %w", u.what, context.Cause(ctx))
		}
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	if u.fetched.IsZero() {
		return content, fmt.Errorf("%s could not be fetched from %s yet: %w", u.what, u.o.Location, u.failed)
	}
	return u.content, nil
}

// look returns what to wait for before the content is used. It begins a fetch when one is due.
func (u *URL[T]) look(has func(T) bool) <-chan struct{} {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := u.o.Now()
	age, since := now.Sub(u.fetched), now.Sub(u.tried)
	found, fresh := !u.fetched.IsZero() && has(u.content), age >= 0 && age < u.o.MaxAge
	if (!found || !fresh) && u.running == nil && (since < 0 || since >= u.o.MinRefresh) {
		u.tried, u.running = now, make(chan struct{})
		go u.refresh()
	}
	if found && (fresh || age/2 < u.o.MaxAge || u.failed != nil) {
		return nil
	}
	return u.running
}

func (u *URL[T]) refresh() {
	content, err := u.fetch()
	u.mu.Lock()
	defer u.mu.Unlock()
	switch {
	case err == nil:
		u.content, u.fetched = content, u.tried
	case u.ctx.Err() == nil && fmt.Sprint(u.failed) != err.Error():
		cmp.Or(u.o.Logger, silent).Warn(u.what+" cannot be fetched; the last good ones stay in force", "url", u.o.Location, "error", err)
	}
	close(u.running)
	u.running, u.failed = nil, err
}

func (u *URL[T]) fetch() (content T, err error) {
	ctx, cancel := context.WithTimeout(u.ctx, cmp.Or(u.o.Timeout, DefaultFetchTimeout))
	defer cancel()
	c := download.Client{TLS: cmp.Or(u.o.TLS.Clone(), &tls.Config{})}
	if u.o.TokenFile != "" {
		if c.Token, err = readToken(u.o.TokenFile); err != nil {
			return content, err
		}
	}
	if u.o.CAFile != "" {
		if c.TLS.RootCAs, err = inputfile.Roots(u.o.CAFile); err != nil {
			return content, err
		}
	}
	data, err := c.Get(ctx, u.o.Location, u.most)
	if err != nil {
		return content, err
	}
	return u.parse(data)
}
