package conform

// nodeFails lets the node fail that the member uses. The leadership must outlast the lease that the member had then.
func nodeFails(how fault) func(*trial) {
	return func(t *trial) {
		t.lead()
		t.failUsedNode(how)
		t.forbid(roundsPerTTL*5/4, t.stopped,
			t.suspicion("The member lost its leadership although two nodes were healthy. It must renew its session through another node in time."))
	}
}

func (t *trial) failUsedNode(how fault) {
	var used *node
	t.script(func(c *cluster) {
		used = t.nodes[c.keepalives[len(c.keepalives)-1].node]
		c.faults[used.index] = how
	})
	if used != nil && how == crashed {
		used.stop()
	}
}

func sessionEnds(t *trial) {
	fence := t.lead()
	t.script(func(c *cluster) { c.end(c.latest()) })
	if !t.within(roundsPerTTL/2, t.stopped) { // it has sent two keepalives by then
		t.fail(t.suspicion("The member would act although the nodes say that its session has ended."))
	}
	t.requireLease()
	t.finish()
	t.expect(t.leadsAfter(fence), t.suspicion("After its session had ended, the member did not lead again with a new one."))
}

func lostReply(t *trial) {
	t.expect(func(c *cluster) bool { return len(c.keepalives) > 0 }, t.suspicion("The member does not retry OpenSession after unavailable."))
	if t.holds(func(c *cluster) bool { return c.keepalives[0].Session != 1 }) {
		t.fail(t.suspicion("The member repeated OpenSession without the request id of the first attempt, which opened a second session."))
	}
}
