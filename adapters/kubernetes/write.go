package kubernetes

import (
	"cmp"
	"context"
	"maps"
	"net/http"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// defaultSeconds is the length of a lease whose elector names none.
const defaultSeconds = 15

// write does what an elector means by writing a Lease: renew it, take it, or give it up.
func (l *Leases) write(r *http.Request, now *lease, sent *claim) (*lease, error) {
	switch {
	case sent.holder == "" && !now.scope.Led:
		return now, nil
	case sent.holder != "" && sent.holder == now.session.Labels[holderLabel]:
		return now, l.renew(r, now, sent) // whatever version it has: a late renewal does no harm
	}
	// Anything else may have been under way while the Lease went from hand to hand.
	if sent.version != "" {
		_, state, err := parseVersion(sent.version)
		if err == nil && state != now.state() {
			err = core.Refuse(core.CodeConflict, "the Lease has changed; read it again")
		}
		if err != nil {
			return nil, err
		}
	}
	switch {
	case !now.scope.Led:
		return l.take(r, now, sent)
	case sent.holder != "":
		return nil, core.Refuse(core.CodeConflict, "%.80s holds the Lease", now.holder())
	}
	return l.release(r, now)
}

// take has the sender elected. It holds the Lease only if nobody was faster.
func (l *Leases) take(r *http.Request, free *lease, sent *claim) (*lease, error) {
	ctx := r.Context()
	caller := access.CallerFrom(ctx)
	opened, err := l.service.OpenSession(ctx, &controlpb.OpenSessionRequest{
		MemberId: caller.Member, Labels: map[string]string{holderLabel: sent.holder},
		Ttl:    durationpb.New(time.Duration(cmp.Or(sent.seconds, defaultSeconds)) * time.Second),
		Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{Id: free.id(), Kind: cmp.Or(free.scope.Spec.GetKind(), scopeKind)}}},
	})
	if err != nil {
		return nil, err
	}
	now, err := l.await(ctx, free.namespace, free.name, func(now *lease) bool { return now.scope.Led })
	if err == nil && uint64(now.scope.Leader.Session) != opened.Session {
		err = core.Refuse(core.CodeConflict, "somebody else was elected, or nobody can be; try again")
	}
	if err == nil {
		err = l.renew(r, now, sent) // an opened session has no lease yet
	}
	if err != nil {
		// Whoever gets an error does not lead. If it cannot be closed, the session expires.
		_, _ = l.service.CloseSession(context.WithoutCancel(ctx), &controlpb.CloseSessionRequest{Session: opened.Session})
		return nil, err
	}
	return now, nil
}

// renewal is the latest one of a session that came by this node.
type renewal struct {
	number uint64
	from   string // the address of the connection
}

func (l *Leases) renew(r *http.Request, now *lease, sent *claim) error {
	caller := access.CallerFrom(r.Context())
	if err := caller.MayActAs(now.scope.Leader.LeaderID); err != nil {
		return err // before it is remembered as the holder's
	}
	if ask := now.scope.Ask; ask != nil && !ask.Preparing {
		// An elector cannot be asked to hand over. One that is not renewed stops by itself.
		return core.Refuse(core.CodeConflict, "the holder is to hand over (%s): the Lease is not renewed", ask.Reason)
	}
	session := now.scope.Leader.Session
	_, err := l.service.KeepAlive(r.Context(), &controlpb.KeepAliveRequest{Session: uint64(session), Number: l.count(session, r.RemoteAddr, sent.renewed)})
	return err
}

// count numbers a renewal above all earlier ones of its session. Those that came by other nodes are known from
// the holder's clock alone.
func (l *Leases) count(session core.SessionID, from string, renewed time.Time) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.source.View(func(g *registry.Registry, _ replica.Status) {
		if live, _, _ := g.Count(); len(l.renewed) > 2*live { // most have ended
			maps.DeleteFunc(l.renewed, func(id core.SessionID, _ renewal) bool { _, live := g.Session(id); return !live })
		}
	})
	next := renewal{max(l.renewed[session].number+1, uint64(max(0, renewed.UnixMicro()))), from}
	l.renewed[session] = next
	return next.number
}

// release ends a leadership, if its holder asks. Processes often share a credential, and client-go releases
// also what it has lost long ago: it reads the Lease, and writes it back without the new holder. Only the
// connection tells the two apart.
func (l *Leases) release(r *http.Request, now *lease) (*lease, error) {
	session := now.scope.Leader.Session
	l.mu.Lock()
	known := l.renewed[session].from == r.RemoteAddr
	l.mu.Unlock()
	if !known {
		return nil, &access.Denied{Want: "the connection that renewed the Lease last", Have: "another one",
			Message: "the Lease is released only over the connection that renewed it last; without renewals it ends by itself"}
	}
	if _, err := l.service.CloseSession(r.Context(), &controlpb.CloseSessionRequest{Session: uint64(session)}); err != nil {
		return nil, err
	}
	return l.look(now.namespace, now.name)
}
