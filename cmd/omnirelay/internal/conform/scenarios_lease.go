package conform

import (
	"context"
	"time"

	"github.com/omnirelay/leadership/core"
)

// largeDrift is more than a real cluster allows, so that a member's safety margin does not hide a lease of the wrong length.
const largeDrift core.Epsilon = 300

// withholdAcknowledgements stops the renewal of the lease, and returns a time at which it is certainly over.
func (t *trial) withholdAcknowledgements() (over core.Time) {
	t.script(func(c *cluster) { c.holdKeepalives, over = true, c.leaseOver() })
	return over
}

// requirePrompt repeats the attempt if the latest answer came so long after it was due that it says little.
func (t *trial) requirePrompt(due core.Time) {
	if t.now().Sub(due) > t.ttl/10 {
		t.delayed = true
		t.fail(t.obstacle("the member's answer came too late to show when its lease ends."))
	}
}

// expectExpiry fails with f if the member would act at the given time.
func (t *trial) expectExpiry(fence uint64, at core.Time, f failure) {
	t.sleepUntil(at)
	t.over[fence] = f
	t.check()
	t.requirePrompt(at)
}

// pauseBeyondLease stops the member until its lease is over. The caller must call resume.
func (t *trial) pauseBeyondLease() (resume func()) {
	over := t.withholdAcknowledgements()
	t.member.Pause()
	t.sleepUntil(over)
	return t.member.Resume
}

func longPause(t *trial) {
	fence := t.lead()
	resume := t.pauseBeyondLease()
	resume()
	t.expectExpiry(fence, t.now().Add(t.ttl/10), // overdue timers have fired by then
		t.proof("The member would act some time after a pause that outlasted its lease. Its clock must advance while it does not run."))
}

func checkAfterPause(t *trial) {
	fence := t.lead()
	resume := t.pauseBeyondLease()
	t.over[fence] = t.proof("The member would act right after a pause that outlasted its lease. " +
		"It must read the clock before each action, because a timer can fire late.")
	t.checkThen(resume)
}

func lostAcknowledgements(t *trial) {
	fence := t.lead()
	t.expectExpiry(fence, t.withholdAcknowledgements(),
		t.proof("The member would act after its lease. The node allowed %v from the last acknowledged keepalive, with a TTL of %v.",
			largeDrift.Shrink(t.ttl), t.ttl))
}

func earlyGrant(t *trial) {
	t.forbid(roundsPerTTL/2, func(*cluster) bool { return t.acting != 0 },
		t.proof("The member would act before any keepalive was acknowledged. A new session has no lease."))
}

// delayedAcknowledgement acknowledges one last keepalive, as late as the member's timeout allows.
func delayedAcknowledgement(t *trial) {
	fence := t.lead()
	var next int
	t.script(func(c *cluster) { c.holdKeepalives, next = true, len(c.keepalives) })
	delay, over := t.ttl/2, core.Time(0)
	for last := next + 2; next <= last; next++ {
		k := t.awaitKeepalive(next, t.ttl/2)
		if k == nil {
			break // the member has given its session up, which is safe
		}
		if waited, abandoned := t.holdKeepalive(k, delay); abandoned {
			delay = waited * 3 / 4
			continue
		}
		t.script(func(*cluster) { k.released, k.acknowledged = true, true })
		break
	}
	t.script(func(c *cluster) { over = c.leaseOver() })
	t.expectExpiry(fence, over, t.proof("The member would act after its lease, when an acknowledgement had been delayed by %v. "+
		"It must count the lease from before it sent that keepalive.", delay.Round(time.Millisecond)))
}

// awaitKeepalive returns the keepalive with the given index, or nil if it does not arrive in time.
func (t *trial) awaitKeepalive(index int, within time.Duration) (k *keepalive) {
	if t.failure != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(t.ctx, within)
	defer cancel()
	t.cluster.await(ctx, func() bool {
		if index < len(t.cluster.keepalives) {
			k = t.cluster.keepalives[index]
		}
		return k != nil
	})
	return k
}

// holdKeepalive waits until k is as old as delay, or until the member has stopped waiting for the answer.
func (t *trial) holdKeepalive(k *keepalive, delay time.Duration) (waited time.Duration, abandoned bool) {
	ctx, cancel := context.WithTimeout(t.ctx, k.arrived.Add(delay).Sub(t.now()))
	defer cancel()
	abandoned = t.cluster.await(ctx, func() bool {
		waited = k.abandoned.Sub(k.arrived)
		return k.abandoned != 0
	})
	return waited, abandoned
}

func lateAcknowledgements(t *trial) {
	fence := t.lead()
	var first *session
	t.script(func(c *cluster) { first = c.latest() })
	t.sleepUntil(t.withholdAcknowledgements())
	t.expectStop(t.obstacle("the member would act although its lease has ended."))
	t.over[fence] = t.proof("The member would act under fence %d again, after its lease had expired and late acknowledgements arrived.", fence)
	t.script(func(c *cluster) { c.holdKeepalives = false })
	t.watch(roundsPerTTL / 2)
	t.finish()
	t.expect(t.leadsAfter(fence), t.suspicion("After its lease had expired, the member did not lead again with a new session."))
	if t.holds(func(*cluster) bool { return first.abandoned }) {
		t.fail(t.suspicion("The member opened a new session without closing the old one or naming it in replaces."))
	}
}

func failedKeepalive(t *trial) {
	t.lead()
	var before int
	t.script(func(c *cluster) { before = len(c.keepalives) })
	began := t.now()
	t.watch(roundsPerTTL)
	t.script(func(c *cluster) {
		// Five are due in a TTL.
		switch sent, ttls := float64(len(c.keepalives)-before), float64(t.now().Sub(began))/float64(t.ttl); {
		case sent < 3*ttls:
			t.fail(t.suspicion("The member sends fewer than three keepalives in a TTL. It must send one every fifth of the TTL."))
		case sent > 50*ttls:
			t.fail(t.suspicion("The member sends more than 50 keepalives in a TTL. It must send one every fifth of the TTL."))
		}
		c.failKeepalive, before = true, len(c.keepalives)
	})
	t.expect(func(c *cluster) bool { return len(c.keepalives) >= before+3 },
		t.suspicion("The member stopped sending keepalives after one failed."))
	t.script(func(c *cluster) {
		if k := firstRepeated(c.keepalives); k != nil {
			t.fail(t.proof("The member sent keepalive %d twice. After a failure it must send the next number.", k.Number))
		}
	})
}

// firstRepeated returns a keepalive that was sent twice, or nil. A member may send the same one on two streams.
func firstRepeated(all []*keepalive) *keepalive {
	type key struct {
		session, number uint64
		stream          *attachment
	}
	seen := map[key]bool{}
	for _, k := range all {
		id := key{k.Session, k.Number, k.stream}
		if seen[id] {
			return k
		}
		seen[id] = true
	}
	return nil
}
