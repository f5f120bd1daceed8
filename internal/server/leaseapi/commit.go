package leaseapi

import (
	"bytes"
	"cmp"
	"errors"
	"net/http"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/internal/auth/access"
)

// plan is what a request does to one version of a Lease.
type plan struct {
	action   logpb.WriteLease_Action
	lease    *lease                 // the result, without resourceVersion and fence
	response func(*lease) *Response // gets the result with both
}

// maxAttempts limits how often a request is planned again because other writes were faster.
const maxAttempts = 32

// change plans a request on the current Lease, and has the registry carry it out unless the Lease has changed since.
//
// The first attempt saves a round trip by trusting this node's copy. Only the registry can confirm such a plan, so an
// answer that needs no write is given only after the copy has caught up.
func (s *Server) change(r *http.Request, name string, dryRun bool, decide func(*current) (*plan, error)) (*Response, error) {
	patience := time.Now().Add(maxExpiryWait)
	for attempt := range maxAttempts {
		if attempt > 0 {
			if err := s.catchUp(r.Context()); err != nil {
				return nil, err
			}
		}
		c, err := s.look(r.PathValue("namespace"), name)
		if err != nil {
			return nil, err
		}
		p, err := decide(c)
		if early, is := errors.AsType[*earlyError](err); is {
			if s.awaitExpiry(r.Context(), c.scope, patience) {
				continue
			}
			err = early.error
		}
		if err == nil && !dryRun && !p.changesNothing(c) {
			if response, err := s.commit(r, c, p); !errors.Is(err, errChanged) {
				return response, err
			}
		} else if attempt > 0 && err != nil {
			return nil, err
		} else if attempt > 0 {
			return p.response(withServerFields(p.lease, c.state.GetVersion(), p.fenceWithoutWrite(c))), nil
		}
	}
	return nil, modified(name)
}

func (p *plan) changesNothing(c *current) bool {
	return p.action == logpb.WriteLease_ACTION_STORE && c.lease != nil && bytes.Equal(encode(p.lease), c.state.Object)
}

// fenceWithoutWrite is the fence to show if the plan elects nobody. A dry run gets no new one.
func (p *plan) fenceWithoutWrite(c *current) uint64 {
	if p.lease.Spec.holder() == "" || p.action == logpb.WriteLease_ACTION_TAKE && !c.held() {
		return 0
	}
	return c.fence()
}

var errChanged = errors.New("the Lease has changed")

func (s *Server) commit(r *http.Request, c *current, p *plan) (*Response, error) {
	name, holder := p.lease.Metadata.Name, p.lease.Spec.holder()
	w := &logpb.WriteLease{Action: p.action, Scope: c.scope, Version: c.state.GetVersion()}
	if p.action != logpb.WriteLease_ACTION_DELETE {
		w.Object = encode(p.lease)
	}
	if p.action == logpb.WriteLease_ACTION_TAKE {
		w.MemberId, w.Identity, w.TtlNs = access.CallerFrom(r.Context()).Member, holder, int64(ttlOf(p.lease))
	}
	result, err := s.node.WriteLease(r.Context(), w)
	if refusal, is := errors.AsType[*core.Error](err); is && refusal.Code == core.CodeConflict {
		if refusal.Field == "version" {
			return nil, errChanged
		}
		return nil, conflict(name, "%s", refusal.Message)
	}
	if err != nil {
		return nil, err
	}
	if p.action == logpb.WriteLease_ACTION_TAKE || p.action == logpb.WriteLease_ACTION_RENEW {
		s.connections.held(r, c.scope, holder, result.Fence)
	}
	if p.action == logpb.WriteLease_ACTION_DELETE {
		return p.response(withServerFields(p.lease, w.Version, 0)), nil
	}
	return p.response(withServerFields(p.lease, result.LeaseVersion, cmp.Or(result.Fence, p.fenceWithoutWrite(c)))), nil
}
