package conform

import (
	"slices"

	"github.com/omnirelay/leadership/core"
)

// revoke takes the scope from the member, and elects nobody.
func revoke(c *cluster) {
	c.noElections = true
	c.depose()
}

func scopeTaken(t *trial) {
	t.lead()
	t.script(revoke)
	t.expectStop(t.suspicion("The member would act although its complete views no longer list the scope."))
	t.requireLease()
}

func secondElection(t *trial) {
	fence := t.lead()
	t.script(revoke)
	t.expectStop(t.obstacle("the member would act although its complete views no longer list the scope."))
	t.finish()
	t.script(func(c *cluster) { c.noElections = false })
	t.expect(t.leadsAfter(fence), t.obstacle("the member was elected again, but did not start its work."))
}

// forgeOldView waits until the member has confirmed a new revision, and then has the nodes send an older view.
func (t *trial) forgeOldView(position, fence uint64) {
	var revision uint64
	t.script(func(c *cluster) {
		c.revision += 10
		c.viewChanged()
		revision = c.revision
	})
	t.expect(func(c *cluster) bool {
		return slices.ContainsFunc(c.keepalives, func(k *keepalive) bool { return k.Cursor >= revision })
	}, t.suspicion("The member does not send the highest revision that it has seen as the cursor of its keepalives."))
	t.script(func(c *cluster) {
		c.forged = &core.View{Session: c.latest().id, Revision: revision - 5, Position: position, Live: true}
		if fence != 0 {
			c.forged.Grants = grants(c.latest().id, fence, nil)
		}
	})
}

// oldViewGrants sends the view of a leadership that began and ended between two views that the member has seen.
func oldViewGrants(t *trial) {
	var position, fence uint64
	t.script(func(c *cluster) {
		c.fence++
		position, fence = c.position, c.fence
	})
	t.over[fence] = t.proof("The member would act on a view whose revision is below one that it had already seen.")
	t.forgeOldView(position, fence)
	t.watch(roundsPerTTL * 3 / 4)
}

func oldViewRevokes(t *trial) {
	t.lead()
	t.forgeOldView(firstPosition, 0)
	t.forbid(roundsPerTTL*3/4, t.stopped,
		t.suspicion("The member stopped because of a view whose revision is below one that it had already seen."))
}

// viewAfterGap concerns only members that ask for incremental views.
func viewAfterGap(t *trial) {
	t.lead()
	var skipped uint64
	t.script(func(c *cluster) {
		c.revision++
		skipped = c.position + 50
		c.forged = &core.View{Session: c.latest().id, Revision: c.revision, After: skipped - 1, Position: skipped, Live: true}
	})
	t.forbid(roundsPerTTL*3/4, func(c *cluster) bool {
		return slices.ContainsFunc(c.keepalives, func(k *keepalive) bool { return k.ViewPosition == skipped })
	}, t.proof("The member applied a view whose after is higher than the position of its last view, so it has missed changes."))
}

// askForScope requests a handover, and fails with f unless the member tells its work to stop.
func (t *trial) askForScope(final bool, f failure) {
	t.script(func(c *cluster) { c.requestHandover(&core.Ask{Reason: core.AskTransfer, Final: final}) })
	t.expectStop(f)
	t.requireLease()
}

// released is the condition that the member has asked to release the leadership with this fence.
func released(fence uint64) func(*cluster) bool {
	return func(c *cluster) bool { return c.released >= fence }
}

func handover(final bool) func(*trial) {
	return func(t *trial) {
		fence := t.lead()
		t.askForScope(final, t.suspicion("The member does not tell its work to stop when a view has handOver."))
		t.finish()
		t.expect(released(fence), t.suspicion("The work has returned after a handover request, but the member does not resign."))
	}
}

func slowWork(t *trial) {
	fence := t.lead()
	t.askForScope(false, t.obstacle("the member does not tell its work to stop when a view has handOver."))
	// A member whose lease has expired may release the scope, so this is no proof.
	t.forbid(roundsPerTTL*3/4, released(fence), t.suspicion("The member released the scope while its work was still running."))
}

// viewAfterResignation keeps showing the scope while the outcome of the resignation is unknown to the member.
func viewAfterResignation(t *trial) {
	fence := t.lead()
	t.script(func(c *cluster) { c.failReleases = true })
	t.askForScope(false, t.obstacle("the member does not tell its work to stop when a view has handOver."))
	t.finish()
	t.expect(released(fence), t.obstacle("the work has returned after a handover request, but the member does not resign."))
	t.script(func(c *cluster) { c.requestHandover(nil) })
	t.watch(roundsPerTTL * 3 / 4)
}
