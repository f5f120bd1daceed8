package access

import (
	"context"
	"errors"
	"sync/atomic"
)

// callerKey is the context key of a call's admission.
type callerKey struct{}

// admission records who makes a call and how to authenticate them again.
type admission struct {
	caller        atomic.Pointer[Caller]
	authenticator *Authenticator // nil if the caller was not authenticated
	evidence      Evidence
	rules         *rules // active before the caller was authenticated
}

// WithCaller returns a context that carries c.
func WithCaller(ctx context.Context, c Caller) context.Context {
	a := &admission{}
	a.caller.Store(&c)
	return context.WithValue(ctx, callerKey{}, a)
}

// CallerFrom returns the caller that [WithCaller] or [Gate.Enter] put into the context, as last updated by [Follow].
// Without one it returns the zero Caller, which may do nothing.
func CallerFrom(ctx context.Context) Caller {
	if a, ok := ctx.Value(callerKey{}).(*admission); ok {
		return *a.caller.Load()
	}
	return Caller{}
}

// Enter admits a call as [Gate.Admit] does. It returns a context that carries the caller, for [CallerFrom] and
// [Follow]. If ctx already carries a caller with [Caller.InProcess], the call needs no evidence and is only counted.
func (g Gate) Enter(ctx context.Context, e Evidence) (context.Context, error) {
	if caller := CallerFrom(ctx); caller.InProcess {
		return ctx, g.Limiter.Request(caller)
	}
	a := &admission{authenticator: g.Authenticator, evidence: e, rules: g.Authenticator.rules.Load()}
	caller, err := g.Admit(ctx, e)
	if err != nil {
		return nil, err
	}
	a.caller.Store(&caller)
	return context.WithValue(ctx, callerKey{}, a), nil
}

// Follow applies changes of grants, CAs and keys to a stream that [Gate.Enter] admitted. After each change it
// authenticates the caller again, updates what [CallerFrom] returns, and calls reloaded unless that is nil. If the
// caller may no longer read, or is no longer the same member, the returned context ends with a *[Denied] as its cause.
//
// Call the returned function when the stream ends.
func Follow(ctx context.Context, reloaded func()) (context.Context, context.CancelFunc) {
	ctx, end := context.WithCancelCause(ctx)
	if a, ok := ctx.Value(callerKey{}).(*admission); ok && a.authenticator != nil {
		go func() { end(a.follow(ctx, reloaded)) }()
	}
	return ctx, func() { end(nil) }
}

// follow returns why the caller is refused, or nil when the context has ended.
func (a *admission) follow(ctx context.Context, reloaded func()) error {
	member := a.caller.Load().Member
	for active := a.rules; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-active.replaced:
		}
		active = a.authenticator.rules.Load()
		caller, err := active.authenticate(a.evidence)
		if unknown, ok := errors.AsType[*unknownKeyError](err); ok {
			err = unknown.refusal()
		}
		hangUpIfRevoked(ctx, err)
		switch {
		case err != nil:
		case member != "":
			err = caller.MayActAs(member)
		default:
			err = caller.MayRead()
		}
		if err != nil {
			a.caller.Store(&Caller{})
			return err
		}
		a.caller.Store(&caller)
		if reloaded != nil {
			reloaded()
		}
	}
}
