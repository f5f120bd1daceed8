package kernel

import (
	"math/rand/v2"
	"time"
)

// Endpoint is a machine's address on the network.
type Endpoint int

// Quality is how a network treats messages. Loss, Duplicate and Late are chances in a thousand.
type Quality struct {
	DelayMin, DelayMax    time.Duration
	Loss, Duplicate, Late int
	LateMax               time.Duration
}

// Network carries messages between machines. Any message may be lost, repeated, late or reordered. Each direction of a
// link can be cut separately.
type Network struct {
	Quality Quality
	Storms  int // faults that worsen the quality
	Size    int
	Held    []time.Duration // by sender: extra delay of its messages
	Mishaps int             // messages that were lost or late by chance

	loop *Loop
	rng  *rand.Rand
	cuts []int           // by from*Size+to: how many faults cut the link
	ways []time.Duration // by from*Size+to: extra delay by distance
}

// NewNetwork returns a network of so many machines. Each direction of each link has its own extra delay of up to far.
func (l *Loop) NewNetwork(size int, q Quality, far time.Duration) *Network {
	n := &Network{
		Quality: q, Size: size, Held: make([]time.Duration, size),
		loop: l, rng: l.Source("network"), cuts: make([]int, size*size), ways: make([]time.Duration, size*size),
	}
	if far > 0 {
		ways := l.Source("ways")
		for i := range n.ways {
			n.ways[i] = time.Duration(ways.Int64N(int64(far) + 1))
		}
	}
	return n
}

// Send sends a message: deliver runs when it arrives, as often as it does. Send reports
// whether the link was open; a real sender may or may not learn that.
func (n *Network) Send(from, to Endpoint, deliver func()) bool {
	if n.cuts[int(from)*n.Size+int(to)] > 0 {
		return false
	}
	if n.Chance(n.Quality.Loss) {
		n.Mishaps++
		return true
	}
	n.loop.After(n.Held[from]+n.Delay(from, to), deliver)
	if n.Chance(n.Quality.Duplicate) {
		n.loop.After(n.Held[from]+n.Delay(from, to), deliver)
	}
	return true
}

// Call carries a call on a server, or its answer. It uses a connection, which repairs the
// usual loss, duplication and delay; except in a storm.
func (n *Network) Call(from, to Endpoint, deliver func()) bool {
	if n.Storms > 0 {
		return n.Send(from, to, deliver)
	}
	if n.cuts[int(from)*n.Size+int(to)] > 0 {
		return false
	}
	q := &n.Quality
	n.loop.After(n.Held[from]+n.way(from, to)+q.DelayMin+time.Duration(n.rng.Int64N(int64(q.DelayMax-q.DelayMin)+1)), deliver)
	return true
}

// Chance draws from the random source of the network.
func (n *Network) Chance(perMille int) bool { return Chance(n.rng, perMille) }

// Chance returns true with a chance in a thousand.
func Chance(rng *rand.Rand, perMille int) bool {
	return perMille > 0 && rng.IntN(1000) < perMille
}

func (n *Network) way(from, to Endpoint) time.Duration { return n.ways[int(from)*n.Size+int(to)] }

// SetWay sets the delay that distance adds to one direction of a link.
func (n *Network) SetWay(from, to Endpoint, d time.Duration) { n.ways[int(from)*n.Size+int(to)] = d }

// Delay draws the delay of one message.
func (n *Network) Delay(from, to Endpoint) time.Duration {
	if n.Chance(n.Quality.Late) {
		n.Mishaps++
		return n.way(from, to) + n.Quality.DelayMax + time.Duration(n.rng.Int64N(int64(n.Quality.LateMax)))
	}
	return n.way(from, to) + n.Quality.DelayMin + time.Duration(n.rng.Int64N(int64(n.Quality.DelayMax-n.Quality.DelayMin)+1))
}

// Cut blocks one direction of a link until Mend was called as often as Cut.
func (n *Network) Cut(from, to Endpoint) { n.cuts[int(from)*n.Size+int(to)]++ }

// Mend undoes one Cut.
func (n *Network) Mend(from, to Endpoint) { n.cuts[int(from)*n.Size+int(to)]-- }

// Open reports whether messages pass in both directions.
func (n *Network) Open(a, b Endpoint) bool {
	return a == b || n.cuts[int(a)*n.Size+int(b)] == 0 && n.cuts[int(b)*n.Size+int(a)] == 0
}
