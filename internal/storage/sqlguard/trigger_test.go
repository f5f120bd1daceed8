//go:build setup

package sqlguard_test

import "testing"

func TestRowsNameTheirWriter(t *testing.T) {
	each(t, func(_ *testing.T, db *database) {
		db.do("INSERT INTO work VALUES ('a', 's', 10); UPDATE work SET fence = 10; UPDATE work SET fence = 12")
		db.refuse(stale, `stale leader of "s": fence 11, at least 12 is required`, "UPDATE work SET fence = 11")
		db.refuse(stale, "at least 12", "INSERT INTO work VALUES ('b', 's', 10)")
		db.refuse(invalid, "without a fence", "INSERT INTO work VALUES ('b', 's', NULL)")
		db.refuse(invalid, "cannot move", "UPDATE work SET scope = 'other'")
		for _, scope := range []string{"NULL", "''", "'a b'", "'a//b'"} {
			db.refuse(invalid, "no scope", "INSERT INTO work VALUES ('b', "+scope+", 12)")
		}
		for _, fence := range []string{"0", "-1", "9007199254740992"} {
			db.refuse(invalid, "1 or more", "INSERT INTO work VALUES ('b', 's', "+fence+")")
		}
		db.do("INSERT INTO work VALUES ('o', 'other', 3)")
		db.refuse(invalid, "DELETE", "DELETE FROM work WHERE id = 'a'")
		db.refuse(stale, "at least 12", as("", 11)+"DELETE FROM work WHERE id = 'a'")
		db.do(as("", 13) + "DELETE FROM work WHERE id = 'a'")
	})
}

func TestTransactionsNameTheirWriter(t *testing.T) {
	each(t, func(_ *testing.T, db *database) {
		db.do("CREATE TABLE plain (id int); SELECT guard('plain')")
		db.do(as("s", 5) + "INSERT INTO plain VALUES (1)")
		db.do(as("s", 6) + "TRUNCATE plain")
		db.refuse(stale, "at least 6", as("s", 5)+"INSERT INTO plain VALUES (1)")
		db.refuse(invalid, "without a fence", "INSERT INTO plain VALUES (1)")

		db.do("CREATE TABLE fixed (id int); CREATE TRIGGER t BEFORE INSERT ON fixed FOR EACH ROW EXECUTE FUNCTION fenced('scope=global-control')")
		db.do(as("", 3) + "INSERT INTO fixed VALUES (1)")
		db.refuse(stale, "at least 3", "SELECT admit('global-control', 2)")
		db.refuse(invalid, `no column "nope"`, "SELECT guard('plain', scope_column => 'nope')")
		db.refuse(invalid, "both given", "SELECT guard('plain', scope => 's', scope_column => 'id')")
	})
}

func TestColumnsThatTheTriggerCannotReadAreRefused(t *testing.T) {
	each(t, func(_ *testing.T, db *database) {
		db.do(`CREATE TABLE made (id int, at timestamptz, token bigint DEFAULT 4,
			scope text GENERATED ALWAYS AS ('shard/' || id::text) STORED, fence bigint GENERATED ALWAYS AS (token) STORED)`)
		db.refuse(invalid, `column "scope" of`, "SELECT guard('made', scope_column => 'scope')")
		db.refuse(invalid, "is generated", "SELECT guard('made', scope => 's', fence_column => 'fence')")
		db.refuse(invalid, "cannot hold a fencing token", "SELECT guard('made', scope => 's', fence_column => 'at')")
		db.do("INSERT INTO made (id) VALUES (1)") // nothing was installed

		db.do("SELECT guard('made', scope => 's', fence_column => 'token', require_fence => false); INSERT INTO made (id) VALUES (2)")
		db.refuse(stale, "at least 4", "INSERT INTO made (id, token) VALUES (3, 3)")

		if db.number("SELECT current_setting('server_version_num')::int") >= 160000 {
			return // the server itself refuses the child table below
		}
		db.do("CREATE TABLE parent (id int, fence bigint)")
		db.do("CREATE TABLE child (fence bigint GENERATED ALWAYS AS (id) STORED) INHERITS (parent)")
		db.refuse(invalid, "child is generated", "SELECT guard('parent', scope => 's', fence_column => 'fence')")
	})
}

func TestALeaderStaysInItsScope(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		db.do("INSERT INTO work VALUES ('a', 'victim', 5), ('b', 'other', 99); CREATE TABLE fixed (id int); SELECT guard('fixed', scope => 'victim')")
		for _, statement := range []string{"DELETE FROM work", "DELETE FROM work WHERE id = 'a'", "UPDATE work SET id = id || 'x'",
			"INSERT INTO work VALUES ('c', 'victim')", "INSERT INTO fixed VALUES (1)", "TRUNCATE fixed"} {
			db.refuse(invalid, `may not act on "victim"`, as("other", 99)+statement)
			db.refuse(invalid, `may not act on "victim"`, as("", 99)+statement)
		}
		db.refuse(invalid, "may not act on", as("", 100)+"DELETE FROM work") // a fence that no scope has shown yet
		db.refuse(invalid, "every scope", as("other", 99)+"TRUNCATE work")
		db.do(as("victim", 5) + "DELETE FROM work WHERE id = 'a'")
		if n := db.number("SELECT count(*) FROM work"); n != 1 {
			t.Errorf("%d rows are left, want 1", n)
		}
	})
}

const ledger = `CREATE TABLE ledger (day int) PARTITION BY RANGE (day);
	CREATE TABLE ledger_1 PARTITION OF ledger FOR VALUES FROM (0) TO (10);
	CREATE TABLE ledger_2 PARTITION OF ledger FOR VALUES FROM (10) TO (20) PARTITION BY RANGE (day);
	CREATE TABLE ledger_2a PARTITION OF ledger_2 DEFAULT;
	SELECT guard('ledger', scope => 's');`

func TestPartitionsAndChildTables(t *testing.T) {
	each(t, func(_ *testing.T, db *database) {
		db.do(ledger + "CREATE TABLE parent (day int); CREATE TABLE child () INHERITS (parent); SELECT guard('parent', scope => 's')")
		db.do("CREATE TABLE later PARTITION OF ledger FOR VALUES FROM (20) TO (30)")
		db.do(as("s", 8) + "INSERT INTO ledger VALUES (21), (22); INSERT INTO child VALUES (1)")
		db.do("CREATE TABLE attached (day int); ALTER TABLE ledger_2 ATTACH PARTITION attached FOR VALUES FROM (10) TO (11)")
		db.refuse(stale, "at least 8", as("s", 7)+"TRUNCATE later")
		db.do("SELECT guard('ledger', scope => 's')")
		db.refuse(stale, "at least 8", as("s", 7)+"DELETE FROM parent")
		for _, table := range []string{"ledger", "ledger_1", "ledger_2", "ledger_2a", "later", "attached", "child"} {
			db.refuse(stale, "at least 8", as("s", 7)+"TRUNCATE "+table)
			db.do(as("s", 8) + "TRUNCATE " + table)
		}
	})
}

// An installation of release 0.2 keeps its marks and its triggers, and gets every correction.
func TestUpgrade(t *testing.T) {
	for _, e := range entries(t) {
		t.Run(e.name, func(t *testing.T) {
			db := newDatabase(t, e.schema, e.release)
			db.do(ledger + "INSERT INTO work VALUES ('a', 's', 8), ('b', 'other', 99)")
			running := db.open()
			running.do("BEGIN; SELECT admit('s', 8)")
			db.do(e.upgrade)
			db.refuse(stale, "at least 8", "INSERT INTO work VALUES ('c', 's', 7)")
			db.refuse(stale, "at least 8", as("s", 7)+"TRUNCATE ledger_2a")
			db.refuse(invalid, "may not act on", as("other", 99)+"DELETE FROM work")

			successor := db.open().start("SELECT admit('s', 9)")
			db.awaitBlocked(1)
			running.do("COMMIT")
			ok(t, <-successor)
		})
	}
}
