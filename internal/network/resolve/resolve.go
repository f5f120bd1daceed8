// Package resolve looks up host names so that a slow or failing name server does not prevent connections.
//
// A lookup runs in the background and outlives the connection attempt that started it. The process remembers the last
// answer for each name, and uses it whenever a new answer is late.
package resolve

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

const (
	// patience is how long after the start of a lookup callers wait for it, if there is an earlier answer.
	patience = 100 * time.Millisecond
	// lookupTimeout allows for a silent name server at each of several search domains.
	lookupTimeout = time.Minute
	// prefetchEvery limits how often [Prefetch] looks up one name.
	prefetchEvery = 10 * time.Second
	// slowAfter is the duration from which [Troubles] reports a lookup.
	slowAfter = time.Second
	// maxNames bounds the names that are remembered. The one that was looked up longest ago is dropped.
	maxNames = 1024
)

// process is shared by all connections, because the SDK and the store drivers replace theirs after each failure.
var process = newCache(lookupSystem)

// Host returns the addresses of a host name or IP address. The caller must not modify them.
//
// If the name server fails, or takes longer than 100 ms, Host returns the previous answer. An answer that the name
// does not exist replaces the known addresses. Only the first lookup of a name is awaited until ctx ends.
func Host(ctx context.Context, host string) ([]netip.Addr, error) { return process.host(ctx, host) }

// Prefetch starts to look up the names in addresses of the form host:port, so that a later failover need not wait.
func Prefetch(addresses ...string) { process.prefetch(addresses) }

// Await looks up the names in addresses of the form host:port. Call it before an operation whose own timeout is too
// short for a slow name server. Once one name has an address, the others get one more second.
//
// Await returns an error only if ctx ends first. The connection attempt reports a name that has no address.
func Await(ctx context.Context, addresses ...string) error { return process.await(ctx, addresses) }

// Trouble describes a name whose latest lookup was slow or failed.
type Trouble struct {
	Host string
	Took time.Duration
	Err  error // nil if the lookup was only slow
}

// Troubles returns the slow and failed lookups that have ended after a given time, sorted by name. The answer that
// a name does not exist is not a failure of the name server.
func Troubles(since time.Time) []Trouble { return process.troubles(since) }

type cache struct {
	lookup func(ctx context.Context, host string) ([]netip.Addr, error)

	mu    sync.Mutex
	names map[string]*name
}

// name is what is known about a host name. The cache's mutex guards it.
type name struct {
	addresses []netip.Addr
	err       error // of the latest finished lookup; there may still be addresses
	took      time.Duration
	ended     time.Time // zero until a lookup has finished

	began   time.Time
	running chan struct{} // closed when the lookup in progress ends; nil if there is none
}

func newCache(lookup func(context.Context, string) ([]netip.Addr, error)) *cache {
	return &cache{lookup: lookup, names: map[string]*name{}}
}

func lookupSystem(ctx context.Context, host string) (addresses []netip.Addr, err error) {
	found, err := net.DefaultResolver.LookupIPAddr(ctx, host)
	for _, a := range found {
		if ip, ok := netip.AddrFromSlice(a.IP); ok {
			addresses = append(addresses, ip.Unmap().WithZone(a.Zone))
		}
	}
	return addresses, err
}

func (c *cache) host(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip.Unmap()}, nil
	}
	var late <-chan time.Time
	c.mu.Lock()
	n := c.refresh(host)
	if !n.ended.IsZero() {
		late = time.After(patience - time.Since(n.began))
	}
	running := n.running
	c.mu.Unlock()
	select {
	case <-running:
	case <-late:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case len(n.addresses) > 0:
		return n.addresses, nil
	case n.err != nil:
		return nil, n.err
	}
	return nil, &net.DNSError{Err: "the name server has not answered yet", Name: host, IsTimeout: true, UnwrapErr: ctx.Err()}
}

// refresh starts a lookup unless one is in progress. The caller must hold the mutex.
func (c *cache) refresh(host string) *name {
	n := c.names[host]
	if n == nil {
		c.makeRoom()
		n = &name{}
		c.names[host] = n
	}
	if n.running == nil {
		n.running, n.began = make(chan struct{}), time.Now()
		go c.run(host, n)
	}
	return n
}

func (c *cache) makeRoom() {
	if len(c.names) >= maxNames {
		byAge := func(a, b string) int { return c.names[a].began.Compare(c.names[b].began) }
		delete(c.names, slices.MinFunc(slices.Collect(maps.Keys(c.names)), byAge))
	}
}

func (c *cache) run(host string, n *name) {
	ctx, cancel := context.WithTimeout(context.Background(), lookupTimeout)
	defer cancel()
	addresses, err := c.lookup(ctx, host)
	if err == nil && len(addresses) == 0 {
		err = &net.DNSError{Err: "no such host", Name: host, IsNotFound: true}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if err == nil || notFound(err) { // the address of a withdrawn name may belong to another server by now
		n.addresses = addresses
	}
	n.err, n.took, n.ended = err, time.Since(n.began), time.Now()
	close(n.running)
	n.running = nil
}

func notFound(err error) bool {
	dns, ok := errors.AsType[*net.DNSError](err)
	return ok && dns.IsNotFound
}

// hostName returns the host of host:port, and whether it needs a lookup.
func hostName(address string) (host string, isName bool) {
	host, _, err := net.SplitHostPort(address)
	if err != nil || host == "" {
		return "", false
	}
	_, err = netip.ParseAddr(host)
	return host, err != nil
}

func (c *cache) prefetch(addresses []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, address := range addresses {
		host, isName := hostName(address)
		if n := c.names[host]; isName && (n == nil || time.Since(n.began) >= prefetchEvery) {
			c.refresh(host)
		}
	}
}

func (c *cache) await(ctx context.Context, addresses []string) error {
	results := make(chan error, len(addresses))
	waiting, stop := context.WithCancel(ctx)
	defer stop()
	for _, address := range addresses {
		go func() {
			var err error
			if host, isName := hostName(address); isName {
				_, err = c.host(waiting, host)
			}
			results <- err
		}()
	}
	var failures []error
	for range addresses {
		if err := <-results; err != nil {
			failures = append(failures, err)
		} else {
			defer time.AfterFunc(slowAfter, stop).Stop()
		}
	}
	if ctx.Err() == nil {
		return nil
	}
	return errors.Join(failures...)
}

func (c *cache) troubles(since time.Time) (found []Trouble) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, host := range slices.Sorted(maps.Keys(c.names)) {
		n := c.names[host]
		if n.ended.After(since) && (n.took >= slowAfter || n.err != nil && !notFound(n.err)) {
			found = append(found, Trouble{host, n.took, n.err})
		}
	}
	return found
}
