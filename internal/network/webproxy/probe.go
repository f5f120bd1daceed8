package webproxy

import (
	"context"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	// headStart is how long the first requests to an address wait for a direct connection. gRPC waits as long.
	headStart = 250 * time.Millisecond
	// probeWithin limits one attempt to connect, which goes on after the head start.
	probeWithin = 3 * time.Second
	// maxAddresses bounds the remembered addresses. Beyond it, all are probed again.
	maxAddresses = 16_384
)

var probePauses = backoff.Policy{First: 100 * time.Millisecond, Max: 5 * time.Second}

// direct is a transport without a proxy, and what it knows about addresses.
type direct struct {
	*http.Transport
	mu     sync.Mutex
	probes map[string]*probe
}

type probe struct {
	waited   <-chan struct{} // closed when the first attempt or its head start ends
	reached  bool            // stays true, so that the calls to a dead process fail here and can be retried
	failures int
	next     time.Time // of the next attempt
}

// reaches reports whether an address has ever accepted a direct connection. Until then, it tries again in the background.
func (d *direct) reaches(ctx context.Context, address string) bool {
	p := d.probeOf(address)
	select {
	case <-p.waited:
	case <-ctx.Done():
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	return p.reached
}

// probeOf starts an attempt if one is due.
func (d *direct) probeOf(address string) *probe {
	d.mu.Lock()
	defer d.mu.Unlock()
	p := d.probes[address]
	if p != nil && (p.reached || time.Now().Before(p.next)) {
		return p
	}
	wait, done := context.WithTimeout(context.Background(), headStart)
	if p == nil {
		if len(d.probes) >= maxAddresses {
			clear(d.probes)
		}
		p = &probe{waited: wait.Done()}
		d.probes[address] = p
	}
	p.next = time.Now().Add(2 * probeWithin)
	go func() { defer done(); d.attempt(p, address) }()
	return p
}

func (d *direct) attempt(p *probe, address string) {
	ctx, cancel := context.WithTimeout(context.Background(), probeWithin)
	defer cancel()
	dial := d.DialContext
	if dial == nil {
		dial = new(net.Dialer).DialContext
	}
	conn, err := dial(ctx, "tcp", address)
	if err == nil {
		_ = conn.Close() // nothing was written
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	if p.reached = p.reached || err == nil; !p.reached {
		p.failures++
		p.next = time.Now().Add(probePauses.Delay(p.failures))
	}
}
