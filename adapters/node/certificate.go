package node

import (
	"context"
	"path/filepath"
	"time"

	"github.com/omnirelay/leadership/adapters/transport"
)

func (n *Node) certificateEnds() time.Time {
	_, until := n.certificates.Validity()
	return until
}

// watchCertificate says in the log, every day, that the certificate is about to expire, and at once that it has.
func (n *Node) watchCertificate(ctx context.Context) error {
	renew := "in the directory of ca-key.pem, run `omnirelay cert key rotate " + filepath.Base(n.config.TLS.Cert) + "`, then copy the new certificate and key to this node; no restart is needed"
	for {
		from, until := n.certificates.Validity()
		left := time.Until(until)
		quiet := time.Until(transport.RenewBy(from, until))
		pause := 24 * time.Hour // it may have been replaced by then
		switch {
		case left <= 0:
			n.logger.Error("the certificate of this node has expired, so new connections to it fail", "expired", until, "todo", renew)
		case quiet <= 0:
			n.logger.Warn("the certificate of this node expires soon", "expires", until, "todo", renew)
			pause = min(pause, left)
		default:
			pause = min(pause, quiet)
		}
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(pause):
		}
	}
}
