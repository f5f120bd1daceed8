package access

import (
	"cmp"
	"context"

	"github.com/omnirelay/leadership/adapters/transport"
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
func (g Gate) Admit(ctx context.Context, e Evidence) (Caller, error) {
	failures := func() Caller { return Caller{Key: "failures/" + transport.SourceOf(e.Remote).String()} }
	if len(e.Authorization) > 0 {
		if err := g.Limiter.spent(failures().Key); err != nil {
			return Caller{}, err
		}
	}
	caller, err := g.Authenticator.Authenticate(ctx, e)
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
