package client

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

const (
	maxHints = 8
	// balancerRounds is how many rounds only a load balancer is tried, before addresses that may be firewalled.
	balancerRounds = 2
)

// endpoints decides which address is called next, and after what pause. It works in rounds: an address that has
// failed is not called again until the others have failed too, and a pause follows each round.
type endpoints struct {
	nodes          *nodes
	first, longest time.Duration // of the pauses between rounds
	hurry          atomic.Bool   // a lease is running out, so the pauses do not grow

	mu        sync.Mutex
	preferred string               // called first until it fails
	hints     []string             // addresses that nodes have recommended
	later     map[string]time.Time // when a node has asked to be called again
	failedAt  map[string]int       // by address, the number of its latest failure
	failures  int                  // numbers the failures
	failed    []string             // in this round
	resume    time.Time            // when this round starts

	// These fields start again when a node has served.
	healthy  bool // nothing has failed since
	rounds   int  // completed ones
	refusals int
}

func (n *nodes) inTurn(first, longest time.Duration) *endpoints {
	return &endpoints{nodes: n, first: first, longest: longest, later: map[string]time.Time{}, failedAt: map[string]int{}}
}

// next picks an address and waits until it may be called. It returns false if ctx has ended.
func (e *endpoints) next(ctx context.Context, silent string) (string, bool) {
	address, pause := e.pick(time.Now(), silent)
	return address, backoff.Sleep(ctx, pause)
}

// pick returns the address to call, and how long to wait first. silent is the address of the member's node if that
// node does not answer. It is picked only if it may lead to another node, or if there is no other.
func (e *endpoints) pick(now time.Time, silent string) (address string, pause time.Duration) {
	e.mu.Lock()
	defer e.mu.Unlock()
	all := slices.Concat(e.nodes.all(), e.hints)
	all = slices.DeleteFunc(all, func(a string) bool { return a == silent && !e.nodes.mayBalance(a) })
	if len(all) == 0 {
		all = []string{silent}
	}
	due := e.due(all, now)
	if len(due) == 0 {
		e.startRound(now)
		due = e.due(all, e.resume)
	}
	if len(due) == 0 {
		address = slices.MinFunc(all, func(a, b string) int { return e.later[a].Compare(e.later[b]) })
	} else {
		address = slices.MinFunc(due, func(a, b string) int { return cmp.Or(e.rank(a)-e.rank(b), e.failedAt[a]-e.failedAt[b]) })
	}
	return address, max(0, e.resume.Sub(now), e.later[address].Sub(now))
}

// due returns the addresses that may still be called in this round. A round includes at most one address that may be
// firewalled, so that the load balancer is soon tried again.
func (e *endpoints) due(all []string, at time.Time) []string {
	explore := (e.rounds >= balancerRounds || e.hurry.Load()) && !slices.ContainsFunc(e.failed, e.nodes.mayBeFirewalled)
	return slices.DeleteFunc(slices.Clone(all), func(a string) bool {
		return slices.Contains(e.failed, a) || e.later[a].After(at) || !explore && e.nodes.mayBeFirewalled(a)
	})
}

func (e *endpoints) startRound(now time.Time) {
	e.rounds++
	e.failed = nil
	if e.hurry.Load() {
		e.resume = now.Add(backoff.Jitter(e.first))
	} else {
		e.resume = now.Add(retryPause(e.first, e.longest, e.rounds))
	}
}

// rank orders addresses from the most promising to the least.
func (e *endpoints) rank(address string) (rank int) {
	if address == e.preferred {
		return -1
	}
	if e.nodes.unproven(address) {
		rank += 2
	}
	if !slices.Contains(e.hints, address) {
		rank++
	}
	return rank
}

// timeout returns how long a call to an address may take. It is longer after a whole round has failed, because the
// nodes may only be slow to accept connections.
func (e *endpoints) timeout(address string) time.Duration {
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.rounds > 0 && !e.nodes.mayBeFirewalled(address) {
		return 2 * callWithin
	}
	return callWithin
}

// served records that a node did what was asked.
func (e *endpoints) served() {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.healthy, e.rounds, e.refusals, e.failed, e.resume = true, 0, 0, nil, time.Time{}
}

// prefer records that a node has served, and sends further calls to it until one fails.
func (e *endpoints) prefer(address string) {
	e.served()
	e.mu.Lock()
	defer e.mu.Unlock()
	e.preferred, e.hints = address, nil
	if !slices.Contains(e.nodes.all(), address) {
		e.hints = []string{address}
	}
	delete(e.later, address)
}

// passOver moves on to other addresses. A possible load balancer that has just served stays in this round, because a
// new connection will probably reach another node.
func (e *endpoints) passOver(address string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if again := e.healthy && e.nodes.mayBalance(address); !again && !slices.Contains(e.failed, address) {
		e.failed = append(e.failed, address)
	}
	if e.preferred == address {
		e.preferred = ""
	}
	e.hints = slices.DeleteFunc(e.hints, func(a string) bool { return a == address })
	e.failures++
	e.healthy, e.failedAt[address] = false, e.failures
	maps.DeleteFunc(e.failedAt, func(a string, _ int) bool { return !slices.Contains(e.nodes.all(), a) })
}

// refused records a failed attempt, and follows the node's advice on where and when to continue. It reports whether
// further attempts are useless: every address has failed since one served, and this node denies the caller.
func (e *endpoints) refused(address string, err error) (useless bool) {
	after, other := advice(err)
	if !errors.Is(err, errLate) { // that address was passed over when its head start ended
		e.passOver(address)
	}
	e.hint(other.address)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.refusals++
	known := e.nodes.all()
	// A node that recommends another speaks only for itself, not for a load balancer in front of both.
	if after > 0 && slices.Contains(known, address) && (other == alternative{} || !e.nodes.mayBalance(address)) {
		e.later[address] = time.Now().Add(min(after, maxRetryAfter))
	}
	return e.refusals >= len(known) && denied(err) && !e.nodes.awaitsRenewal(err)
}

// hint records addresses that a node has recommended. Malformed and surplus ones are ignored.
func (e *endpoints) hint(addresses ...string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	for _, a := range addresses {
		e.nodes.noteAnnounced(a)
		if (!e.nodes.only || slices.Contains(e.nodes.all(), a)) && checkEndpoint(a) == nil && len(e.hints) < maxHints && !slices.Contains(e.hints, a) {
			e.hints = append(e.hints, a)
		}
	}
}
