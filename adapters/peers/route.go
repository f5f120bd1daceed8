package peers

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"github.com/omnirelay/leadership/core/registry"
)

// source says where an address of a peer was learned. Addresses are tried in this order.
type source int

const (
	announced  source = iota // by the peer, when it connected to this node
	configured               // in the peers setting
	recorded                 // in the registry
	sources
)

// fallbacksLast is how long a peer's [fallbacks] are tried after it has connected. Behind NAT they can be wrong, and each would
// then add a connectTimeout to every round of a later outage.
const fallbacksLast = time.Minute

// maxCandidates counts an address from each source, two fallbacks, and the one that last worked.
const maxCandidates = sources + 3

// route holds the addresses at which a peer may be. Any of them can be out of date, and only the peer's certificate
// proves one right, so none replaces another.
type route struct {
	mu        sync.Mutex
	addresses [sources]string
	fallbacks []string  // of the peer's latest connection to this node
	offered   time.Time // when that was made
	// The address that last reached the peer is in one of these two, and the other is empty.
	working, workingFallback string

	trying         string // the address of the current attempt or connection
	tryingFallback bool
	connected      bool               // the current attempt has succeeded
	abort          context.CancelFunc // ends the current attempt or connection
}

func usable(address string) bool { return address != "" && registry.CheckAddress("", address) == nil }

// learn stores an address, and the fallbacks of an announced one. A peer that announces an address is running, so an attempt
// at any other is not waited for, unless the peer keeps offering it as a fallback. A connection is given up only if the peer
// announces another address than before.
func (r *route) learn(from source, address string, fallbacks ...string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	moved := r.addresses[from] != "" && r.addresses[from] != address
	if r.addresses[from] = address; from != announced {
		return
	}
	stillOffered := slices.Contains(r.fallbacks, r.trying) && slices.Contains(fallbacks, r.trying)
	r.fallbacks, r.offered = fallbacks, time.Now()
	inVain := !r.connected && r.trying != r.working && !stillOffered
	if r.abort != nil && r.trying != address && (moved || inVain) {
		r.working, r.workingFallback = "", ""
		r.abort()
	}
}

// dropFallbacks must be called when the peer's last connection to this node has ended. Behind NAT the fallbacks can drop
// packets, and attempts there would delay the connection to a peer that restarts.
func (r *route) dropFallbacks() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.fallbacks = nil
}

// candidates returns the distinct addresses in the order in which to try them. There is at least one. mu is held.
func (r *route) candidates() (all []string) {
	var fallbacks []string
	if time.Since(r.offered) < fallbacksLast {
		fallbacks = r.fallbacks
	}
	for _, address := range slices.Concat([]string{r.working}, r.addresses[:], fallbacks, []string{r.workingFallback}) {
		if address != "" && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	return all
}

// round yields each candidate once, including those that are learned meanwhile.
func (r *route) round(yield func(string) bool) {
	var tried []string
	for range maxCandidates { // a peer that keeps changing its address must not keep the round from ending
		r.mu.Lock()
		left := slices.DeleteFunc(r.candidates(), func(address string) bool { return slices.Contains(tried, address) })
		r.mu.Unlock()
		if len(left) == 0 || !yield(left[0]) {
			return
		}
		tried = append(tried, left[0])
	}
}

// best returns the address for an additional connection.
func (r *route) best() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return cmp.Or(r.workingFallback, r.candidates()[0])
}

// begin notes an attempt to connect, which abort ends. It reports whether the address is only a fallback.
func (r *route) begin(address string, abort context.CancelFunc) (fallback bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.trying, r.connected, r.abort = address, false, abort
	r.tryingFallback = address != r.working && !slices.Contains(r.addresses[:], address)
	return r.tryingFallback
}

// succeeded notes that the peer has admitted the current attempt.
func (r *route) succeeded() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.working, r.workingFallback, r.connected = r.trying, "", true
	if r.tryingFallback {
		r.working, r.workingFallback = "", r.trying
	}
}
