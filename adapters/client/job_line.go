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
	js, scope := j.jobs, j.Scope.ID
	js.mu.Lock()
	defer js.mu.Unlock()
	if js.calls[scope] == nil {
		js.calls[scope] = j
		return true
	}
	line := js.lines[scope]
	place := len(line)
	for place > 0 && line[place-1].Scope.Priority < j.Scope.Priority {
		place--
	}
	js.lines[scope] = slices.Insert(line, place, j)
	return false
}

func (j *jobCall) hasTurn() bool {
	j.jobs.mu.Lock()
	defer j.jobs.mu.Unlock()
	return j.jobs.calls[j.Scope.ID] == j
}

// leaveLine gives up the call's place, or passes its turn on.
func (j *jobCall) leaveLine() {
	js, scope := j.jobs, j.Scope.ID
	js.mu.Lock()
	defer js.mu.Unlock()
	line := js.lines[scope]
	switch {
	case js.calls[scope] != j:
		line = slices.DeleteFunc(line, func(other *jobCall) bool { return other == j })
	case len(line) == 0:
		delete(js.calls, scope)
	default:
		close(line[0].turn)
		js.calls[scope], line = line[0], line[1:]
	}
	if js.lines[scope] = line; len(line) == 0 {
		delete(js.lines, scope)
	}
}
