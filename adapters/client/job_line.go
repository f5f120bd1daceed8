package client

import (
	"context"
	"slices"
)

// The calls of one client for one scope take turns, by priority and then by order of arrival.

// awaitTurn waits until no other call on this client uses the scope. The caller must call leaveLine, also after an error.
func (j *jobCall) awaitTurn(ctx context.Context) error {
	if j.joinLine() {
		return nil
	}
	if err := j.lookUp(ctx); err != nil {
		return err
	}
	return j.whileDue(ctx, func(ctx context.Context, _ func()) error {
		if j.Scope.NoWait && !j.hasTurn() {
			return ownCallError{j.Scope.ID}
		}
		select {
		case <-j.turn:
			return nil
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	})
}

// joinLine reports whether the call has got the turn at once.
func (j *jobCall) joinLine() bool {
	c, scope := j.client, j.Scope.ID
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.jobs.calls[scope] == nil {
		c.jobs.calls[scope] = j
		return true
	}
	line := c.jobs.lines[scope]
	place := len(line)
	for place > 0 && line[place-1].Scope.Priority < j.Scope.Priority {
		place--
	}
	c.jobs.lines[scope] = slices.Insert(line, place, j)
	return false
}

func (j *jobCall) hasTurn() bool {
	j.client.mu.Lock()
	defer j.client.mu.Unlock()
	return j.client.jobs.calls[j.Scope.ID] == j
}

// leaveLine gives up the call's place, or passes its turn on.
func (j *jobCall) leaveLine() {
	c, scope := j.client, j.Scope.ID
	c.mu.Lock()
	defer c.mu.Unlock()
	line := c.jobs.lines[scope]
	switch {
	case c.jobs.calls[scope] != j:
		line = slices.DeleteFunc(line, func(other *jobCall) bool { return other == j })
	case len(line) == 0:
		delete(c.jobs.calls, scope)
	default:
		close(line[0].turn)
		c.jobs.calls[scope], line = line[0], line[1:]
	}
	if c.jobs.lines[scope] = line; len(line) == 0 {
		delete(c.jobs.lines, scope)
	}
}
