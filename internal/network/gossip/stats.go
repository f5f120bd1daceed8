package gossip

import (
	"sync"

	"github.com/omnirelay/leadership/core"
)

// Stats are figures of one Gossip. All but the gauges only grow.
type Stats struct {
	Members [core.HealthLeft + 1]uint64 // gauge; by their health

	SentBytes, SentPackets         uint64 // packets and writes on streams
	ReceivedBytes, ReceivedPackets uint64

	// Probes of our own: answered, missed, and those that say nothing as this process
	// was late itself.
	ProbesAnswered, ProbesMissed, ProbesUnsure uint64
	Suspicions, Recoveries                     uint64 // members that became suspect; that answered after all
	Watched                                    uint64 // gauge; members that are probed

	Refused Refusals

	Joins, JoinsFailed uint64 // full exchanges with seeds
	Conflicts          uint64 // packets of another process under a name that is taken
	Keys               uint64 // gauge; in the keyring
	KeyReloads         uint64
	KeyReloadsFailed   uint64
	HealthScore        uint64 // gauge; memberlist's: 0 is well, more is slow itself
}

// counts are the figures while they change.
type counts struct {
	mu    sync.Mutex
	stats Stats
}

func (c *counts) change(by func(s *Stats)) {
	c.mu.Lock()
	defer c.mu.Unlock()
	by(&c.stats)
}

func (c *counts) read() Stats {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.stats
}
