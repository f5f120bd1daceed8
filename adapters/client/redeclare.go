package client

import (
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/base/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A registry that has lost writes may have lost this client's declarations. A candidacy by id declares its scope again
// with the next session. A candidacy by kind or labels cannot, so the client remembers what it has declared.

// jumpedSessions is a distance between two session ids that shows a jump. A jump adds about a million for each second since
// the previous one.
const jumpedSessions = 1 << 18

// NextSession returns a channel that is closed when this client next opens a session. A program can then repeat the
// setup that the registry may have lost, as a store that came back empty has.
func (c *Client) NextSession() <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.nextSession == nil {
		c.nextSession = make(chan struct{})
	}
	return c.nextSession
}

// sessionOpened needs mu.
func (c *Client) sessionOpened(id core.SessionID) {
	if c.nextSession != nil {
		close(c.nextSession)
		c.nextSession = nil
	}
	if c.lastSession != 0 && id > c.lastSession+jumpedSessions && len(c.declared) > 0 && !c.closing {
		c.tasks.Go(c.redeclare)
	}
	c.lastSession = id
}

// remember keeps accepted declarations, up to the default quota of a member.
func (c *Client) remember(specs []*controlpb.ScopeSpec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.declared == nil {
		c.declared = map[string]*controlpb.ScopeSpec{}
	}
	for _, spec := range specs {
		if len(c.declared) < core.DefaultScopesPerMember {
			c.declared[spec.GetId()] = spec
		}
	}
}

// redeclare declares the remembered scopes that a Run campaigns for.
func (c *Client) redeclare() {
	for _, d := range split(c.stillWanted()) {
		err := c.awaitDeclaration(c.ctx, d)
		for unanswered(err) && backoff.Sleep(c.ctx, maxCallPause) {
			err = c.awaitDeclaration(c.ctx, d)
		}
		if err != nil && c.ctx.Err() == nil {
			c.logger.Warn("cannot declare scopes again after the registry lost writes; declare them, or restart this process", "error", err)
		}
	}
}

func (c *Client) stillWanted() (specs []*controlpb.ScopeSpec) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, id := range core.SortedKeys(c.declared) {
		spec := c.declared[id]
		full := &logpb.ScopeSpec{Id: id, Kind: spec.GetKind(), Labels: maps.Clone(spec.GetLabels())}
		if core.CompleteSpec(full) == nil && c.runOf(Token{Scope: id, ScopeKind: full.Kind, Labels: full.Labels}) != nil {
			specs = append(specs, spec)
		}
	}
	return specs
}
