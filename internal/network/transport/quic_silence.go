package transport

import (
	"sync"
	"time"

	"github.com/quic-go/quic-go"
	"github.com/quic-go/quic-go/http3"

	"github.com/omnirelay/leadership/internal/system/alarm"
)

// QUIC's idle timeout also counts the time in which this process did not run, so a node that was paused would drop all its
// callers, and get a handshake from each. That timeout is therefore long, and silence is counted here, in ticks of this process.

const (
	// leastIdleTimeout is the shortest idle timeout that is given to QUIC.
	leastIdleTimeout = 5 * time.Second
	// silenceTicks divides a limit on silence. A packet is noticed only at the next tick, so deadTicks silent ones are within it.
	silenceTicks = 10
	deadTicks    = silenceTicks - 1
	// A client checks at probeTick whether its node is only slow, and then waits for slowTicks.
	probeTick, slowTicks = deadTicks - 2, 3 * deadTicks
)

// idleTimeout returns QUIC's own timeout for a limit on silence.
func idleTimeout(limit time.Duration) time.Duration { return max(3*limit, leastIdleTimeout) }

// clientPing and serverPing return after how much silence each end asks for an answer. They differ, so that one ping serves both.
func clientPing(limit time.Duration) time.Duration { return limit * 3 / 10 }
func serverPing(limit time.Duration) time.Duration { return limit * 7 / 20 }

// silences holds the watched connections by their limit. One timer serves each limit, since a node has thousands of them.
var silences = struct {
	sync.Mutex
	byLimit map[time.Duration]map[*quic.Conn]*silence
}{byLimit: map[time.Duration]map[*quic.Conn]*silence{}}

type silence struct {
	received uint64 // packets, at the last tick
	ticks    int    // without a packet
	dead     func(ticks int) bool
}

// closeWhenSilent calls dead at every tick without a packet, and closes the connection if it returns true. dead must not block.
func closeWhenSilent(conn *quic.Conn, limit time.Duration, dead func(ticks int) bool) {
	silences.Lock()
	defer silences.Unlock()
	if silences.byLimit[limit] == nil {
		silences.byLimit[limit] = map[*quic.Conn]*silence{}
		startTicks(limit)
	}
	silences.byLimit[limit][conn] = &silence{dead: dead}
}

// startTicks counts silence until no connection with the limit is left. silences is locked.
func startTicks(limit time.Duration) {
	var tick alarm.Alarm
	tick = alarm.New(func() {
		if countSilence(limit) {
			tick.Set(limit / silenceTicks)
		} else {
			go tick.Close() // it waits for this function
		}
	})
	tick.Set(limit / silenceTicks)
}

// countSilence reports whether any connection is left.
func countSilence(limit time.Duration) bool {
	silences.Lock()
	defer silences.Unlock()
	conns := silences.byLimit[limit]
	for conn, s := range conns {
		if received := conn.ConnectionStats().PacketsReceived; received != s.received {
			s.received, s.ticks = received, 0
		} else if s.ticks++; conn.Context().Err() != nil || s.dead(s.ticks) {
			delete(conns, conn)
			go func() { // it blocks
				_ = conn.CloseWithError(quic.ApplicationErrorCode(http3.ErrCodeNoError), "timeout: no recent network activity")
			}()
		}
	}
	if len(conns) == 0 {
		delete(silences.byLimit, limit)
	}
	return len(conns) > 0
}
