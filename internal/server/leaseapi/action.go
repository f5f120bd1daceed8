package leaseapi

import (
	"bytes"
	"cmp"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// defaultSeconds is how long a Lease without a duration is held.
const defaultSeconds = 15

func ttlOf(l *lease) time.Duration {
	return time.Duration(cmp.Or(l.Spec.seconds(), defaultSeconds)) * time.Second
}

// actionOf says what a write means for the leadership. It refuses a write that the caller may not make, or whose
// success could make two processes lead at once. It may clear the holder in next.
func (s *Server) actionOf(w *writeRequest, c *current, next *lease) (logpb.WriteLease_Action, error) {
	caller, holder := access.CallerFrom(w.Context()), next.Spec.holder()
	namesHolder := w.patch == nil || w.patch.mentions("holderIdentity")
	renews := w.patch != nil && w.patch.mentions("renewTime")
	releases := !namesHolder && releasesByDuration(w.patch, c, next)
	if releases && holder != "" {
		next.Spec.HolderIdentity, holder = new(""), ""
	}
	switch {
	case holder == "" && c.held():
		return logpb.WriteLease_ACTION_RELEASE, s.mayRelease(w.Request, c, !releases)
	case holder == "" && renews && !namesHolder && !releases && len(c.state.GetHolders()) > 0:
		return 0, conflict(w.name, "the Lease has no holder, so it cannot be renewed; set spec.holderIdentity to take it")
	case holder == "":
		return logpb.WriteLease_ACTION_STORE, mayWrite(caller, c)
	case holder != c.named().GetIdentity() && c.held():
		return 0, conflict(w.name, "it is held by %.80q and has not expired", c.state.Holder.Identity)
	case holder != c.named().GetIdentity():
		return logpb.WriteLease_ACTION_TAKE, mayTake(caller, c)
	}
	sameSpec := bytes.Equal(encode(next.Spec), encode(c.lease.Spec))
	// Tools send the whole object to change a label. From another member, that does not claim to be the holder.
	claims := namesHolder && (caller.Member == c.named().MemberId || bytes.Equal(encode(next), encode(c.lease)))
	switch {
	case sameSpec && !renews && (!claims || c.lapsed && next.finalized()):
		return logpb.WriteLease_ACTION_STORE, mayWrite(caller, c)
	case c.lapsed && namesHolder:
		return logpb.WriteLease_ACTION_TAKE, mayTake(caller, c)
	}
	if err := cmp.Or(caller.MayActAs(c.named().MemberId), caller.MayStand(c.selector(), 0)); err != nil {
		return 0, err
	}
	// The sender of a conditional patch has read who held the Lease. If it were refused, a lone elector could never return.
	if !namesHolder && !s.fromHolder(w.Request, c, false) && (!c.lapsed || !w.patch.conditional()) {
		return 0, conflict(w.name, "it names the holder %.80q, and this patch may come from another process; "+
			"set spec.holderIdentity, or the fieldManager parameter, to your identity", holder)
	}
	if c.lapsed || next.Spec.seconds() != 0 && int64(ttlOf(next)) > c.state.TtlNs {
		return logpb.WriteLease_ACTION_TAKE, nil // a session cannot come back, and its TTL is fixed
	}
	return logpb.WriteLease_ACTION_RENEW, nil
}

func mayTake(caller access.Caller, c *current) error {
	return cmp.Or(caller.MayStand(c.selector(), 0), mayWrite(caller, c))
}

// releasesByDuration reports whether a patch without a holder is a release by fabric8. That client leaves the null
// holder out, and sends a duration of 1 s with acquireTime equal to renewTime. Without those times, the same patch
// renews a Lease of 1 s, or one that was released and may have been of 1 s.
func releasesByDuration(p *patch, c *current, next *lease) bool {
	restarted := p.mentions("acquireTime") && next.Spec.AcquireTime != "" && next.Spec.AcquireTime == next.Spec.RenewTime
	return p.mentions("leaseDurationSeconds") && next.Spec.seconds() == 1 && (restarted || c.named() != nil && c.lease.Spec.seconds() != 1)
}

// mayWrite allows administrators, and members with a grant, to change a Lease without holding it.
func mayWrite(caller access.Caller, c *current) error {
	switch {
	case caller.MayAdmin() == nil:
		return nil
	case c.state == nil:
		return caller.MayDeclare(c.selector())
	}
	return caller.MayStand(c.selector(), 0)
}

// mayRelease refuses a release that may come from another process than the holder. client-go also releases a Lease
// that it lost long ago: it reads the Lease and writes it back without the new holder.
func (s *Server) mayRelease(r *http.Request, c *current, explicit bool) error {
	if err := access.CallerFrom(r.Context()).MayActAs(c.state.Holder.MemberId); err != nil {
		return err
	}
	if !s.fromHolder(r, c, explicit) {
		return leaseFailure(http.StatusForbidden, c.lease.Metadata.Name, "was not released, because the request may come from another process than its holder; "+
			"set the fieldManager parameter to your identity, or let the Lease expire")
	}
	return nil
}

// mayDelete refuses to delete a held Lease unless its holder asks, because anybody could create it again at once.
// Tools delete without preconditions, so such a request must prove where it comes from.
func (s *Server) mayDelete(r *http.Request, c *current, conditional bool) error {
	caller := access.CallerFrom(r.Context())
	if err := mayWrite(caller, c); err != nil || !c.held() {
		return err
	}
	if caller.Member == c.state.Holder.MemberId && (s.identifiesHolder(r, c, true) || conditional && s.fromHolder(r, c, true)) {
		return nil
	}
	return conflict(c.lease.Metadata.Name, "it is held by %.80q; stop the holder, or retire scope %s with omnirelay mesh scopes retire", c.state.Holder.Identity, c.scope)
}
