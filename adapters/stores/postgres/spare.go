package postgres

import (
	"context"

	"github.com/omnirelay/leadership/internal/network/spare"
)

// Spare is part of [spare.Driver].
func (s *server) Spare() spare.Driver {
	next := &server{options: s.options, addresses: s.addresses, user: s.user, hasRuntimeRole: s.hasRuntimeRole, monotonic: s.monotonic}
	if s.direct() {
		next.listener = newListener(s.listener.name)
	}
	next.trimTo.Store(s.trimTo.Load())
	next.isNewSpare.Store(true)
	next.start(cap(s.pool.idle), s.connect)
	return next
}

// halfSent terminates this user's backends that have run a function of the schema $1, hold row locks, and have waited
// 100 ms for the rest of the request. A commit that waits for a standby has another wait event, and is left alone.
const halfSent = `SELECT count(pg_terminate_backend(pid)) FROM pg_stat_activity
	WHERE datname = current_database() AND usename = session_user AND strpos(query, '"' || $1::text || '".log_') > 0
	AND state = 'active' AND wait_event = 'ClientRead' AND backend_xid IS NOT NULL AND query_start < now() - interval '100 ms'`

// endHalfSent rolls back the calls whose connection died before their last packet, which asks for the commit. No timeout of
// the server ends such a transaction, so it would lock the log until TCP keepalives fail, by default after two hours.
func (s *server) endHalfSent(ctx context.Context) error {
	err := s.query(ctx, halfSent, []any{s.options.Schema}, nil)
	if refusal(err).SeverityUnlocalized == "ERROR" { // a user who may not do that still needs the connection
		return nil
	}
	return err
}
