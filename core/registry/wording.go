package registry

// Replies are part of the replicated state, so the text of a refusal that Apply makes must not change
// under the rules of a released protocol version. To reword one, wrap the new text in worded and add
// both texts here. They must have the same verbs.
var rewordings = []struct{ text, version1 string }{
	{
		"node %q was removed, and its name is never used again because its disk may have lost its votes; choose another name",
		"node %q was removed, and its name is never used again: its disk may have forgotten its votes; choose another name",
	},
	{
		"node %q already exists with other addresses (peer %s); to change them, restart the node with the new ones",
		"node %q is there with other addresses (peer %s); it announces new ones itself when it starts with them",
	},
	{
		"id %d of node %q is already used by another node; choose another name",
		"id %d of node %q is that of another node; choose another name",
	},
	{
		"the cluster already has %d nodes; remove one first",
		"%d nodes are there already; remove one first",
	},
	{
		"the cluster has used up its limit of %d node names",
		"%d names of removed nodes are remembered, and no more can be",
	},
	{
		"node %q is %s; the registrar must be a voter that is not being removed",
		"node %q is %s, and only a voter that stays can be registrar",
	},
	{
		"scope %q is being retired; declare it again after its leader has released it",
		"scope %q is being given up by its holder; declare it when it is gone",
	},
	{
		"all scopes and their labels would take %d bytes, and the limit is %d; shorten labels, or retire scopes",
		"all scopes would have %d bytes with their labels, at most %d are kept; shorten labels, or retire scopes",
	},
	{
		"the session campaigns with too many selectors; withdraw one",
		"the session stands for too many selectors; withdraw one",
	},
	{
		"the session's selectors would take %d bytes, and the limit is %d; withdraw one",
		"the selectors of the session would have %d bytes, at most %d are kept; withdraw one",
	},
	{
		"session %d does not campaign with that selector",
		"session %d does not stand for that selector",
	},
	{
		"member %q does not campaign for scope %q, is cordoned, is backing off, leads too many scopes, or has no live session",
		"member %q does not stand for scope %q, is cordoned, leads as many as one may, or has no live session",
	},
	{
		"scope %q has no leader to ask; one is elected as soon as a member campaigns for it",
		"scope %q has no leader to ask; it is elected as soon as a member stands",
	},
	{
		"the leader of scope %q is not being drained, or a handover is already pending",
		"scope %q is not to be drained, or is asked for already",
	},
	{
		"another handover of scope %q was requested after this move was planned",
		"scope %q was asked for since the move was planned",
	},
	{
		"too many handovers are pending; wait until some have finished",
		"too many scopes are asked for already; wait until some are handed over",
	},
	{
		"scope %q is being retired, which cannot be cancelled",
		"scope %q is being retired; that cannot be withdrawn",
	},
	{
		"no handover of scope %q is pending",
		"nobody asked for scope %q",
	},
	{
		"the leader of scope %q was told to release it at once, which cannot be cancelled",
		"the leader of scope %q was told to let go; that cannot be withdrawn",
	},
}

// worded returns the format of a refusal as the active rules have it.
func (g *Registry) worded(text string) string {
	if !g.follows(plainRefusals) {
		for _, w := range rewordings {
			if w.text == text {
				return w.version1
			}
		}
	}
	return text
}
