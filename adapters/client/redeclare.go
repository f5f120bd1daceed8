package client

import (
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// A registry that has lost writes may have lost this client's declarations. A candidacy by id declares its scope again
// with the next session. A candidacy by kind or labels cannot, so the client remembers what it has declared.

// jumpedSessions is a distance between two session ids that shows a jump. A jump adds about a million for each second since
// the previous one.
const jumpedSessions = 1 << 18

// NextSession returns a channel that is closed when this client next opens a session. A program can then repeat the
// setup that the registry may have lost, as a store that came back empty has.
func (c *Client) NextSession() <-chan struct{} { return c.declarer.awaitSession() }

// LatestSession returns the id of the session that this client has last opened for [Client.Run], or 0. That session may have ended.
func (c *Client) LatestSession() core.SessionID {
	c.declarer.mu.Lock()
	defer c.declarer.mu.Unlock()
	return c.declarer.lastSession
}

func (dc *declarer) awaitSession() <-chan struct{} {
	dc.mu.Lock()
	defer dc.mu.Unlock()
	if dc.nextSession == nil {
		dc.nextSession = make(chan struct{})
	}
	return dc.nextSession
}

// sessionOpened needs mu.
func (dc *declarer) sessionOpened(id core.SessionID) {
	if dc.nextSession != nil {
		close(dc.nextSession)
		dc.nextSession = nil
	}
	if dc.lastSession != 0 && id > dc.lastSession+jumpedSessions && len(dc.declared) > 0 && !dc.closing {
		dc.tasks.Go(dc.redeclare)
	}
	dc.lastSession = id
}

// remember keeps accepted declarations, up to the default quota of a member.
func (dc *declarer) remember(specs []*controlpb.ScopeSpec) {
	dc.mu.Lock()
	defer dc.mu.Unlock()
	if dc.declared == nil {
		dc.declared = map[string]*controlpb.ScopeSpec{}
	}
	for _, spec := range specs {
		if len(dc.declared) < core.DefaultScopesPerMember {
			dc.declared[spec.GetId()] = spec
		}
	}
}

// redeclare declares the remembered scopes that a Run campaigns for.
func (dc *declarer) redeclare() {
	for _, d := range split(dc.stillWanted()) {
		err := dc.awaitDeclaration(dc.ctx, d)
		for unanswered(err) && backoff.Sleep(dc.ctx, maxCallPause) {
			err = dc.awaitDeclaration(dc.ctx, d)
		}
		if err != nil && dc.ctx.Err() == nil {
			dc.logger.Warn("cannot declare scopes again after the registry lost writes; declare them, or restart this process", "error", err)
		}
	}
}

func (dc *declarer) stillWanted() (specs []*controlpb.ScopeSpec) {
	dc.mu.Lock()
	defer dc.mu.Unlock()
	for _, id := range core.SortedKeys(dc.declared) {
		spec := dc.declared[id]
		full := &logpb.ScopeSpec{Id: id, Kind: spec.GetKind(), Labels: maps.Clone(spec.GetLabels())}
		if core.CompleteSpec(full) == nil && dc.wanted(Token{Scope: id, ScopeKind: full.Kind, Labels: full.Labels}) {
			specs = append(specs, spec)
		}
	}
	return specs
}
