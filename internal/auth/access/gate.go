package access

import (
	"cmp"
	"context"

	"github.com/omnirelay/leadership/internal/network/transport"
)

// Gate is what every call passes: who is it, and does it come too often.
type Gate struct {
	Authenticator *Authenticator
	Limiter       *Limiter
}

// Admit says who calls. The error is *Denied or *Exceeded. A call that shows bad
// evidence is counted against the network it comes from; when that has shown too much
// of it, nothing from there is looked at for a moment, so that guessing stays cheap to
// refuse. Certificates are checked by the handshake before and are not held up by it.
// Nor is a token that was accepted last time, because behind a sidecar all callers have one address.
func (g Gate) Admit(ctx context.Context, e Evidence) (Caller, error) {
	failures := func() Caller { return Caller{Key: "failures/" + transport.SourceOf(e.Remote).String()} }
	if len(e.Authorization) > 0 {
		if err := g.Limiter.spent(failures().Key); err != nil && !g.Limiter.wasAccepted(e.Authorization[0]) {
			return Caller{}, err
		}
	}
	caller, err := g.Authenticator.Authenticate(ctx, e)
	if len(e.Authorization) > 0 {
		g.Limiter.noteToken(e.Authorization[0], err == nil)
	}
	if err != nil {
		return Caller{}, cmp.Or(g.Limiter.Request(failures()), err)
	}
	if !caller.Anonymous {
		transport.Prove(ctx)
	}
	if err := g.Limiter.Request(caller); err != nil {
		return Caller{}, err
	}
	return caller, nil
}

func (l *Limiter) wasAccepted(token string) bool {
	key := digest(token)
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.accepted[key]
}

// noteToken remembers up to maxCallers accepted tokens, and forgets an arbitrary one to make room.
func (l *Limiter) noteToken(token string, accepted bool) {
	key := digest(token)
	l.mu.Lock()
	defer l.mu.Unlock()
	if delete(l.accepted, key); !accepted {
		return
	}
	if len(l.accepted) >= l.most {
		for other := range l.accepted {
			delete(l.accepted, other)
			break
		}
	}
	l.accepted[key] = true
}
