package leaseapi

import (
	"net/http"
	"slices"
	"sync"

	"github.com/omnirelay/leadership/core/logpb"
)

// Processes often share a credential, and a release or a short renewal does not name its sender. This file decides
// whether such a request comes from the holder that the Lease names. The caller must already be known to be its member.

// fromHolder reports whether a request identifies the holder, or no other process can believe that it holds the Lease.
// explicit means that the request clears holderIdentity.
func (s *Server) fromHolder(r *http.Request, c *current, explicit bool) bool {
	if s.identifiesHolder(r, c, explicit) {
		return true
	}
	holder, manager := c.named(), r.URL.Query().Get("fieldManager")
	holdersManager := slices.ContainsFunc(c.lease.Metadata.ManagedFields, func(m managedFields) bool { return m.Manager == manager && m.Fields[holderPath] })
	predecessor := slices.ContainsFunc(c.state.Holders, func(h *logpb.Lease_Holder) bool {
		return h.MemberId == "" || h.MemberId == holder.MemberId && h.Identity != holder.Identity
	})
	return c.namesElector() && !predecessor && (manager == "" || holdersManager)
}

// identifiesHolder reports whether a request has the holder's identity as its fieldManager, or uses a connection on
// which the holder renewed. A connection that an earlier holder used too counts only for an explicit release.
func (s *Server) identifiesHolder(r *http.Request, c *current, explicit bool) bool {
	use := s.connections.get(r, c.scope)
	renewedHere := use.fence == c.status.Fence && (explicit || !use.shared)
	return c.namesElector() && (r.URL.Query().Get("fieldManager") == c.named().Identity || renewedHere)
}

// maxConnectionUses is the number of entries after which the older ones are forgotten.
const maxConnectionUses = 16_384

// connections remembers what the connections to this node did with each Lease.
type connections struct {
	mu            sync.Mutex
	recent, older map[connectionKey]connectionUse
}

type connectionKey struct{ remote, scope string }

type connectionUse struct {
	fence    uint64 // of the leadership that was taken or renewed last
	identity string // of its holder
	shared   bool   // several holders have used the connection
}

func (c *connections) get(r *http.Request, scope string) connectionUse {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.find(connectionKey{r.RemoteAddr, scope})
}

func (c *connections) find(key connectionKey) connectionUse {
	if use, found := c.recent[key]; found {
		return use
	}
	return c.older[key]
}

// held records that a connection took or renewed a Lease.
func (c *connections) held(r *http.Request, scope, identity string, fence uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	key := connectionKey{r.RemoteAddr, scope}
	use := c.find(key)
	if c.recent == nil || len(c.recent) >= maxConnectionUses {
		c.recent, c.older = map[connectionKey]connectionUse{}, c.recent
	}
	c.recent[key] = connectionUse{fence: fence, identity: identity, shared: use.shared || use.identity != "" && use.identity != identity}
}
