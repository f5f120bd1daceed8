package client

import (
	"maps"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
)

// nodes holds what a client knows about the addresses of the cluster.
type nodes struct {
	accepted atomic.Bool           // a node has accepted the client's credential
	refusal  atomic.Pointer[error] // of the credential, if no node has answered since

	only       bool     // addresses that nodes announce are not called
	configured []string // Options.Endpoints
	known      atomic.Pointer[[]string]

	mu        sync.Mutex
	announced map[string]bool // configured addresses that the cluster has named as a node's own
	answered  map[string]bool // addresses at which a node has answered
}

func (n *nodes) configure(o *Options) {
	n.only, n.configured = o.OnlyEndpoints, o.Endpoints
	n.announced, n.answered = map[string]bool{}, map[string]bool{}
	n.set(o.Endpoints)
}

// set replaces the known addresses. Each client shuffles them, or all clients that lose a node would move to the
// same next one. Its member, calls and streams use the same order, so that they share a connection.
func (n *nodes) set(addresses []string) {
	addresses = slices.Clone(addresses)
	rand.Shuffle(len(addresses), func(i, j int) { addresses[i], addresses[j] = addresses[j], addresses[i] })
	n.known.Store(&addresses)
	n.mu.Lock()
	defer n.mu.Unlock()
	maps.DeleteFunc(n.answered, func(address string, _ bool) bool { return !slices.Contains(addresses, address) })
}

func (n *nodes) all() []string { return *n.known.Load() }

// noteAnnounced records that an address is a node's own.
func (n *nodes) noteAnnounced(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if slices.Contains(n.configured, address) {
		n.announced[address] = true
	}
}

func (n *nodes) noteAnswer(address string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.answered[address] = true
}

// mayBalance reports whether an address may be a load balancer's, so that a new connection may reach another node.
// The client assumes that of every configured address until the cluster announces it as a node's own.
func (n *nodes) mayBalance(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Contains(n.configured, address) && !n.announced[address]
}

// unproven reports whether only the cluster has named an address, and no node has answered there yet.
func (n *nodes) unproven(address string) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return !n.answered[address] && !slices.Contains(n.configured, address)
}

// mayBeFirewalled reports whether an address is unproven while a possible load balancer has answered. Clients of a
// load balancer often cannot reach the nodes' own addresses, and an attempt then ends only by its timeout.
func (n *nodes) mayBeFirewalled(address string) bool {
	if !n.unproven(address) {
		return false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.ContainsFunc(n.configured, func(a string) bool { return n.answered[a] && !n.announced[a] })
}
