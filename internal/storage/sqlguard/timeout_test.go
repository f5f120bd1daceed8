//go:build setup

package sqlguard_test

import (
	"fmt"
	"io"
	"testing"
)

const (
	brief   = "SET LOCAL leadership.timeout = '50ms';"
	forever = "SET LOCAL leadership.timeout = '0';"
)

func TestTheIdleLimitLastsForOneTransaction(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		const limit = "SELECT setting::int FROM pg_settings WHERE name = 'idle_in_transaction_session_timeout'"
		for settings, want := range map[string]int{
			"": 10_000, forever: 0, "SET LOCAL leadership.timeout = '2 min';": 120_000,
			"SET LOCAL idle_in_transaction_session_timeout = '9s';": 9_000,
			"SET LOCAL idle_in_transaction_session_timeout = '1d';": 10_000,
		} {
			db.do("BEGIN;" + settings + "SELECT admit('s', 7)")
			during := db.number(limit)
			db.do("COMMIT")
			if after := db.number(limit); during != want || after != 0 {
				t.Errorf("%q: the limit is %d ms and afterwards %d, want %d and 0", settings, during, after, want)
			}
		}
	})
}

// The successor waits for the row, and so never reaches the trigger.
func TestAnIdleLeaderLosesItsRows(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		db.do("INSERT INTO work VALUES ('a', 's', 7)")
		paused := db.open()
		paused.do("BEGIN;" + brief + "UPDATE work SET fence = 7; INSERT INTO work VALUES ('b', 's', 7)")
		db.do(forever + "UPDATE work SET fence = 8")
		if paused.try("COMMIT") == nil || db.number("SELECT count(*) FROM work") != 1 {
			t.Error("the paused transaction was committed")
		}
	})
}

// A session that is in the middle of a statement is not idle.
func TestASuccessorTerminatesFormerLeaders(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		db.do("SELECT admit('shared', 7); SELECT admit('copy', 7)")
		bystander := db.open()
		bystander.do("BEGIN;" + forever + "SELECT admit('bystander', 1)")
		// Under 'raising' the paused transaction is the leader's first.
		for _, scope := range []string{"shared", "raising", "copy"} {
			paused := db.open()
			paused.do(fmt.Sprintf("BEGIN; %s SELECT admit('%s', 7)", forever, scope))
			input, more := io.Pipe()
			ended := make(chan error, 1)
			go func() {
				if scope == "copy" {
					_, err := paused.conn.PgConn().CopyFrom(t.Context(), input, "COPY work FROM STDIN")
					ended <- err
				} else {
					ended <- paused.try("SELECT pg_sleep(3600)")
				}
			}()
			db.await(fmt.Sprintf("SELECT count(*) FROM pg_stat_activity WHERE pid = %d AND state = 'active'", paused.conn.PgConn().PID()))
			db.do(fmt.Sprintf("%s SELECT admit('%s', 8)", brief, scope))
			ok(t, more.Close())
			if <-ended == nil {
				t.Errorf("%s: the former leader went on", scope)
			}
		}
		bystander.do("COMMIT")
	})
}

// waitsOn is true once a session has waited for longer than its timeout.
const waitsOn = "SELECT count(*) FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND clock_timestamp() - query_start > '300ms'"

func TestTheSameAndNewerLeadersAreNotTerminated(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		for fence, want := range map[int]string{8: "<nil>", 7: stale} {
			holder := db.open()
			holder.do(fmt.Sprintf("BEGIN; %s SELECT admit('s%d', 8)", forever, fence))
			waiter := db.open().start(fmt.Sprintf("%s SELECT admit('s%[2]d', %[2]d)", brief, fence))
			db.await(waitsOn)
			holder.do("COMMIT")
			if got := stateOf(<-waiter); got != want {
				t.Errorf("fence %d behind 8: %s, want %s", fence, got, want)
			}
		}
	})
}

func TestASuccessorWithoutThePrivilegeKeepsWaiting(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		db.do(fmt.Sprintf(`CREATE ROLE %[1]s; GRANT ALL ON SCHEMA %[2]s TO %[1]s; GRANT ALL ON ALL TABLES IN SCHEMA %[2]s TO %[1]s;
			GRANT ALL ON SEQUENCE overtaken TO %[1]s; ALTER FUNCTION admit OWNER TO %[1]s; ALTER FUNCTION take_over OWNER TO %[1]s`, db.name, db.schema))
		holder := db.open()
		holder.do("BEGIN;" + forever + "SELECT admit('s', 7)")
		db.refuse("55P03", "lock timeout", "SET LOCAL lock_timeout = '20ms'; SELECT admit('s', 8)")
		successor := db.open().start(brief + "SELECT admit('s', 8)")
		db.await(waitsOn)
		holder.do("COMMIT")
		ok(t, <-successor)
	})
}
