package main

import (
	"fmt"
	"time"
)

const sampleEvery = 100 * time.Millisecond

// meshSample is the state of the mesh at one moment.
type meshSample struct {
	at         time.Time
	served     []bool // by shard
	absent     int    // workers without a session, leaders that do not lead, and processes that did not report
	leasesLost int    // so far
	calls      routedCalls
}

func (s meshSample) String() string {
	served := 0
	for _, is := range s.served {
		if is {
			served++
		}
	}
	return fmt.Sprintf("%d of %d shards served, %d clients absent; since the cluster's start, %d leases lost and %d of %d calls failed",
		served, len(s.served), s.absent, s.leasesLost, s.calls.failed, s.calls.made)
}

// recovery decides from samples whether and when a mesh has recovered. The mesh must stay healthy for some time, because
// a collapsing one can have good moments.
type recovery struct {
	began        time.Time
	hold         time.Duration
	withoutCalls bool // nobody calls, so no answer is expected

	// served, answered and healthy are the ends of the last disturbance: of the shards, of those or the calls, and of anything.
	served, answered, healthy time.Time

	last      meshSample
	seen      []time.Time // by shard, when it was last served; zero if that was before the trigger or a lost lease
	vacant    bool        // in the last sample, a shard was unserved for another reason than a handover
	disturbed bool        // anything was wrong in the last sample
	answers   int         // since the last disturbance
}

func newRecovery(began time.Time, shards int, hold time.Duration) *recovery {
	return &recovery{began: began, hold: hold, served: began, answered: began, healthy: began, seen: make([]time.Time, shards), disturbed: true}
}

// follow takes samples until the mesh has recovered, or is still disturbed after the time within.
func (r *recovery) follow(sample func() meshSample, within time.Duration) {
	for r.observe(sample()); !r.recovered(); r.observe(sample()) {
		if r.healthy.Sub(r.began) > within || r.last.at.Sub(r.began) > within+r.hold {
			return
		}
		time.Sleep(sampleEvery)
	}
}

func (r *recovery) observe(s meshSample) {
	if r.last.at.IsZero() {
		r.last = s
	}
	lost, failed := s.leasesLost != r.last.leasesLost, s.calls.failed != r.last.calls.failed
	if lost {
		clear(r.seen)
	}
	wasVacant := r.vacant
	r.vacant = false
	for shard, served := range s.served {
		if served {
			r.seen[shard] = s.at
		}
		r.vacant = r.vacant || s.at.Sub(r.seen[shard]) > answerWithin
	}
	if r.vacant || wasVacant {
		r.served = s.at
	}
	if r.vacant || wasVacant || failed {
		r.answered = s.at
	}
	r.answers += s.calls.made - r.last.calls.made
	if r.disturbed = r.vacant || wasVacant || failed || lost || s.absent > 0; r.disturbed {
		r.healthy, r.answers = s.at, 0
	}
	r.last = s
}

// recovered reports whether the mesh has been healthy, and has answered calls, for the time hold.
func (r *recovery) recovered() bool {
	return !r.disturbed && r.last.at.Sub(r.healthy) >= r.hold && (r.answers > 0 || r.hold == 0 || r.withoutCalls)
}

func (r *recovery) String() string {
	if r.recovered() {
		return fmt.Sprintf("every shard was served after %.1f s, and calls were answered after %.1f s",
			r.served.Sub(r.began).Seconds(), r.answered.Sub(r.began).Seconds())
	}
	text := fmt.Sprintf("did not recover in %.0f s: %v", r.last.at.Sub(r.began).Seconds(), r.last)
	if err := r.last.calls.lastError; err != nil {
		text += fmt.Sprintf(", the last with %q", err)
	}
	return text
}
