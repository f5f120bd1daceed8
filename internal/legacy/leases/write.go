package leases

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/adapters/access"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// defaultSeconds is the duration of a lease whose elector names none.
const defaultSeconds = 15

// write creates, takes, renews or releases a Lease. It succeeds only if the Lease then is as the request says, apart
// from the fields that the server sets: acquireTime, renewTime, leaseTransitions and the fence.
func (l *Leases) write(r *http.Request, now *lease, sent *claim) (*lease, error) {
	if err := cmp.Or(core.ParseScopeID(now.id()), now.checkVersion(sent.version)); err != nil {
		return nil, err
	}
	switch {
	case sent.holder != "" && !now.scope.Led:
		return l.take(r, now, sent)
	case sent.holder != "" && sent.holder == now.session.Labels[holderLabel]:
		return l.renew(r, now, sent)
	case sent.holder != "":
		return nil, core.Refuse(core.CodeConflict, "the Lease is held by %.80s", now.holder())
	case !now.declared:
		return l.create(r.Context(), now, sent)
	case sent.releases(now) && now.scope.Led:
		return l.release(r, now, sent)
	case sent.releases(now) || sent.renewed.IsZero():
		return unchanged(r.Context(), now, sent)
	case !now.scope.Led:
		return nil, core.Refuse(core.CodeConflict, "the Lease has no holder, so it cannot be renewed; set spec.holderIdentity to take it")
	case !l.renewals.fromHolder(r, now, true):
		return nil, core.Refuse(core.CodeConflict, "the Lease is held by %.80s, and this patch may come from another process; set spec.holderIdentity, or the fieldManager parameter, to your identity", now.holder())
	}
	return l.renew(r, now, sent)
}

// releases reports whether a write that names no holder asks for a Lease without one.
func (c *claim) releases(now *lease) bool {
	if !c.patch || c.hasHolder {
		return true
	}
	// fabric8 leaves the null holder out of its patch, and sends a duration of 1 s with acquireTime equal to renewTime.
	// Without those times, the same patch renews a Lease of 1 s, or one that has ended and may have been of 1 s.
	restarted := !c.acquired.IsZero() && c.acquired.Equal(c.renewed)
	return c.seconds == 1 && (restarted || now.scope.Led && now.seconds() != 1)
}

// unchanged answers a write that neither takes, renews nor releases the Lease.
func unchanged(ctx context.Context, now *lease, sent *claim) (*lease, error) {
	if err := access.CallerFrom(ctx).MayStand(&logpb.Selector{Id: now.id(), Kind: now.kind()}, 0); err != nil {
		return nil, err
	}
	// Every release sets a duration of 1 s, which means only that the Lease is free.
	otherDuration := sent.seconds != 0 && int64(sent.seconds) != now.seconds() && (sent.seconds != 1 || now.scope.Led)
	if otherDuration || sent.changesMetadata(now) {
		return nil, core.Refuse(core.CodeConflict, "the duration and metadata of a Lease can be changed only by the write that takes it")
	}
	return now, nil
}

// declarer is the part of the registry service that creates scopes.
type declarer interface {
	DeclareScopes(context.Context, *controlpb.DeclareScopesRequest) (*controlpb.DeclareScopesResponse, error)
}

// create makes a Lease without a holder.
func (l *Leases) create(ctx context.Context, absent *lease, sent *claim) (*lease, error) {
	service, ok := l.service.(declarer)
	if !ok {
		return nil, core.Invalid("spec.holderIdentity", "missing; this server creates a Lease only with a holder")
	}
	labels := map[string]string{}
	if sent.seconds != 0 {
		labels[durationLabel] = strconv.Itoa(int(sent.seconds))
	}
	if err := sent.metadataAfter(absent).store(labels); err != nil {
		return nil, err
	}
	scopes := []*controlpb.ScopeSpec{{Id: absent.id(), Kind: scopeKind, Labels: labels}}
	if _, err := service.DeclareScopes(ctx, &controlpb.DeclareScopesRequest{Scopes: scopes, OnlyNew: true}); err != nil {
		return nil, err
	}
	now, err := l.look(absent.namespace, absent.name)
	if err == nil && (now.scope.Led || now.scope.Spec.GetLabels()[durationLabel] != labels[durationLabel] || sent.changesMetadata(now)) {
		return nil, now.exists() // another create was faster
	}
	return now, err
}

// take campaigns for the sender, who holds the Lease only if nobody else was faster.
func (l *Leases) take(r *http.Request, free *lease, sent *claim) (*lease, error) {
	ctx := r.Context()
	caller := access.CallerFrom(ctx)
	if !free.declared {
		if err := caller.MayDeclare(&logpb.Selector{Id: free.id(), Kind: free.kind()}); err != nil {
			return nil, err
		}
	}
	labels := map[string]string{holderLabel: sent.holder}
	if err := sent.metadataAfter(free).store(labels); err != nil {
		return nil, err
	}
	opened, err := l.service.OpenSession(ctx, &controlpb.OpenSessionRequest{
		MemberId: caller.Member, Labels: labels,
		Ttl:    durationpb.New(time.Duration(cmp.Or(int64(sent.seconds), free.createdSeconds(), defaultSeconds)) * time.Second),
		Stands: []*controlpb.Wish{{Selector: &controlpb.Selector{Id: free.id(), Kind: free.kind()}}},
	})
	if err != nil {
		return nil, err
	}
	now, err := l.await(ctx, free.namespace, free.name, func(now *lease) bool { return now.scope.Led })
	if err == nil && uint64(now.scope.Leader.Session) != opened.Session {
		err = core.Refuse(core.CodeConflict, "another candidate was elected, or no election is possible at the moment; try again")
	}
	if err == nil {
		now, err = l.keepAlive(r, now, sent) // a new session has no lease yet
	}
	if err != nil {
		// A caller that gets an error is not the leader. If closing fails, the session expires.
		_, _ = l.service.CloseSession(context.WithoutCancel(ctx), &controlpb.CloseSessionRequest{Session: opened.Session})
		return nil, err
	}
	return now, nil
}

// renew extends the holder's lease. The TTL and labels of a session are fixed, so a write that changes them is refused.
// Replacing the session would instead end the leadership while its holder still relies on it.
func (l *Leases) renew(r *http.Request, now *lease, sent *claim) (*lease, error) {
	if err := access.CallerFrom(r.Context()).MayActAs(now.scope.Leader.LeaderID); err != nil {
		return nil, err // before the connection is recorded as the holder's
	}
	switch {
	case sent.seconds != 0 && int64(sent.seconds) != now.seconds():
		return nil, core.Refuse(core.CodeConflict, "leaseDurationSeconds cannot change from %d to %d while the Lease is held; release it or let it expire, then take it again", now.seconds(), sent.seconds)
	case sent.changesMetadata(now):
		return nil, core.Refuse(core.CodeConflict, "labels, annotations, owner references and finalizers cannot change while the Lease is held; release it or let it expire, then take it again")
	}
	return l.keepAlive(r, now, sent)
}

// keepAlive renews the holder's session, and returns the Lease if that session still holds it.
func (l *Leases) keepAlive(r *http.Request, held *lease, sent *claim) (*lease, error) {
	if ask := held.scope.Ask; ask != nil && !ask.Preparing {
		// An elector cannot be asked to hand over, but it stops when its renewals fail.
		return nil, core.Refuse(core.CodeConflict, "the Lease is not renewed because a handover was requested (%s)", ask.Reason)
	}
	number := l.renewals.count(held, r.RemoteAddr, sent.renewed)
	if _, err := l.service.KeepAlive(r.Context(), &controlpb.KeepAliveRequest{Session: uint64(held.scope.Leader.Session), Number: number}); err != nil {
		return nil, err
	}
	now, err := l.look(held.namespace, held.name)
	if err == nil && now.state() != held.state() {
		return nil, errChanged()
	}
	return now, err
}

// release ends a leadership if its holder asks. client-go also releases a Lease that it lost long ago: it reads the
// Lease and writes it back without the new holder, often with the same credential as that holder.
func (l *Leases) release(r *http.Request, now *lease, sent *claim) (*lease, error) {
	if !l.renewals.fromHolder(r, now, sent.patch && !sent.hasHolder) {
		return nil, &access.Denied{Want: "the connection that renewed the Lease last", Have: "another one",
			Message: "only the holder can release the Lease, over the connection that renewed it last; without renewals it expires by itself"}
	}
	if _, err := l.service.CloseSession(r.Context(), &controlpb.CloseSessionRequest{Session: uint64(now.scope.Leader.Session)}); err != nil {
		return nil, err
	}
	return l.look(now.namespace, now.name)
}
