package peers

import (
	"context"
	"crypto/tls"
	"errors"
	"time"

	"github.com/omnirelay/leadership/internal/network/anchor"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// checkCAEvery is how often an open connection is checked against the trusted CAs.
const checkCAEvery = time.Second

var errRevoked = errors.New("the CA of the peer's certificate is no longer in tls.ca")

// awaitRevocation returns errRevoked once the other end's CA is no longer trusted, or nil when ctx ends. A node whose
// certificate was replaced in time connects again with the new one.
func (p *Peers) awaitRevocation(ctx context.Context, conn *tls.Conn) error {
	state := conn.ConnectionState()
	for backoff.Sleep(ctx, backoff.Jitter(checkCAEvery)) { // so that a node does not lose all its connections at once
		if _, roots := p.o.Certificates.Active(); len(anchor.Chains(&state, roots)) == 0 {
			return errRevoked
		}
	}
	return nil
}
