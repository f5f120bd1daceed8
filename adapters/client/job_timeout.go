package client

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/base/overtime"
)

// The end of a context cancels a call. The timeout of omnirelay run ends only its wait, and needs the following.

// Contact is not for use outside this module. Its result knows whether the registry keeps answering.
func (c *Client) Contact() *overtime.Contact {
	if c.o.Copy != nil {
		return c.o.Copy.Contact()
	}
	return c.contact
}

func (c *Client) noteAnswer() {
	c.contact.SetFailing(false)
	c.contact.Heard()
}

// EndWait is not for use outside this module. It keeps a job that watches a scope from taking it, and reports whether this process
// has won the scope, or may yet win it with a request that is under way.
func (c *Client) EndWait(scope string) (mayWin bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs.calls[scope]; j != nil && j.state != jobCampaigning {
		j.timedOut.Store(true)
		return j.state != jobQueued && j.state != jobWatching
	}
	now := c.clock.Now()
	if _, holds := c.member.Holds(scope, now); holds {
		return true
	}
	campaigns := c.jobs.calls[scope] != nil || slices.ContainsFunc(c.runs, func(r *run) bool {
		return slices.ContainsFunc(r.selectors, func(sel *logpb.Selector) bool { return sel.GetId() == scope })
	})
	return campaigns && !isLimit(c.trouble) && (c.member.Until(now) <= now || c.member.Unanswered(scope))
}
