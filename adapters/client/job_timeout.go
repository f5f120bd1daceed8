package client

import (
	"slices"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/base/overtime"
)

func (c *Client) registryContact() *overtime.Contact {
	if c.o.Copy != nil {
		return c.o.Copy.Contact()
	}
	return c.contact
}

func (c *Client) noteAnswer() {
	c.contact.SetFailing(false)
	c.contact.Heard()
}

// markEarly denies the call overtime until unmark is called, because no try can begin before its period does.
func (j *jobCall) markEarly() (unmark func()) {
	c := j.client
	c.mu.Lock()
	defer c.mu.Unlock()
	c.jobs.early = append(c.jobs.early, j)
	return func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.jobs.early = slices.DeleteFunc(c.jobs.early, func(other *jobCall) bool { return other == j })
	}
}

// hasWon reports whether a take has won a scope.
func (c *Client) hasWon(scope string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	j := c.jobs.calls[scope]
	return j != nil && j.hasWon.Load()
}

// endWait keeps a job that watches a scope from taking it. It reports whether the client has won the scope, or may yet win it with its
// first try or a request that is under way. The call runs in another goroutine, which may not have got as far as its first try.
func (c *Client) endWait(scope string) (mayWin bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if j := c.jobs.calls[scope]; j != nil && j.state != jobCampaigning {
		j.timedOut.Store(true)
		return j.state != jobWatching
	}
	now := c.clock.Now()
	if _, holds := c.member.Holds(scope, now); holds {
		return true
	}
	stands := slices.ContainsFunc(c.runs, func(r *run) bool {
		return slices.ContainsFunc(r.selectors, func(sel *logpb.Selector) bool { return sel.GetId() == scope })
	})
	if !stands {
		return !slices.ContainsFunc(c.jobs.early, func(j *jobCall) bool { return j.Scope.ID == scope })
	}
	return !isLimit(c.trouble) && (c.member.Until(now) <= now || c.member.Unanswered(scope))
}
