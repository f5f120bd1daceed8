package postgres

import (
	"context"
	"fmt"

	"github.com/omnirelay/leadership/core/store"
)

// directChange calls log_change with $1 to $9 if the head has the content $10, and notifies if $11. It uses only functions that
// every release has installed, so it needs no migration.
const directChange = `SELECT a, CASE WHEN a > 0 AND $11::boolean THEN pg_notify('%[1]s', $12::text)::text END, %[2]s FROM (
	SELECT CASE WHEN coalesce(length($10::bytea), 0) = 0 OR ("%[1]s".log_look('', '', 0, 0, false)).head = $10::bytea
		THEN "%[1]s".log_change($1, $2, $3, $4, $5, $6, $7, $8, $9) ELSE 0 END AS a OFFSET 0) changed`

// publishToo updates the tables that people and the guard read, trims the trail to $13, and is true if more may be pending. The head
// is locked meanwhile, so it does not wait long for those tables.
const publishToo = `CASE WHEN a > 0 THEN set_config('lock_timeout', '50', true) || ` + byIndex + ` END,
	CASE WHEN a > 0 AND $13::bigint > 0 THEN "%[1]s".log_trim_audit($13::bigint) END,
	CASE WHEN a = 0 THEN false WHEN "%[1]s".log_publish() THEN "%[1]s".log_publish() ELSE false END`

// changeDirect makes a change to a registry in direct mode. args are those of log_change.
func (s *server) changeDirect(ctx context.Context, c *store.Change, args []any) (changed int64, err error) {
	schema, sender := s.options.Schema, "" // checkSchema allows no quotes
	if s.direct() {
		sender = s.listener.name
	}
	args = append(args, c.Replaces, c.Notify, sender)
	pending := c.Trail != nil && s.direct()
	together := pending
	if together {
		query := fmt.Sprintf(directChange, schema, fmt.Sprintf(publishToo, schema))
		err = s.query(ctx, query, append(args, trimTarget(c)), &changed, nil, nil, nil, &pending)
	}
	// Trouble with those tables must not stop elections. After an ERROR, the transaction is known to have had no effect.
	if !together || refusal(err).SeverityUnlocalized == "ERROR" {
		pending, err = together, s.query(ctx, fmt.Sprintf(directChange, schema, "false"), args, &changed, nil, nil)
	}
	if err == nil && changed > 0 && pending {
		s.trimTo.Store(trimTarget(c))
		s.publishNow(ctx)
	}
	return changed, err
}
