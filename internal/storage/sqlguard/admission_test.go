//go:build setup

package sqlguard_test

import (
	"fmt"
	"testing"
)

// admit admits a transaction, and sets nothing else.
func admit(scope string, fence int) string {
	return fmt.Sprintf("SELECT admit('%s', %d);", scope, fence)
}

const optional = ", require_fence => false"

// eitherWay runs a test with and without require_fence. It gets what to append to the arguments of guard.
func eitherWay(t *testing.T, test func(db *database, option string)) {
	t.Parallel()
	for name, option := range map[string]string{"optional": optional, "required": ", require_fence => true"} {
		t.Run(name, func(t *testing.T) {
			each(t, func(_ *testing.T, db *database) {
				db.do("SELECT guard('work', scope_column => 'scope', fence_column => 'fence'" + option + ")")
				test(db, option)
			})
		})
	}
}

func TestAdmitAloneIsEnough(t *testing.T) {
	eitherWay(t, func(db *database, option string) {
		db.do(fmt.Sprintf(`CREATE TABLE plain (id int); CREATE TABLE fixed (id int); INSERT INTO work VALUES ('a', 's', 7);
			SELECT guard('plain'%[1]s), guard('fixed', scope => 's'%[1]s)`, option))
		for _, write := range []string{
			"UPDATE work SET id = 'b'", "UPDATE work SET id = 'a', fence = 7", // the second writes back all that it has read
			"INSERT INTO work VALUES ('c', 's', NULL), ('d', 's', 0), ('e', 's', 8)", "DELETE FROM work",
			"INSERT INTO plain VALUES (1)", "TRUNCATE plain", "INSERT INTO fixed VALUES (1)", "TRUNCATE fixed",
		} {
			db.do(admit("s", 8) + write)
			db.refuse(stale, "at least 8", admit("s", 7)+write)
		}
		db.refuse(invalid, "INSERT on", admit("other", 9)+"INSERT INTO fixed VALUES (1)")
	})
}

func TestAnAdmissionEndsWithItsLocks(t *testing.T) {
	eitherWay(t, func(db *database, _ string) {
		const write = "INSERT INTO work VALUES (gen_random_uuid(), 's')"
		for _, ended := range []string{
			admit("s", 8), "BEGIN;" + admit("s", 8) + "COMMIT AND CHAIN", "BEGIN;" + admit("s", 8) + "ROLLBACK",
			"BEGIN; SAVEPOINT p;" + admit("s", 8) + "ROLLBACK TO p",
			"BEGIN; INSERT INTO work VALUES ('a', 's', 8)", // a row's fence admits only that row
		} {
			db.do(ended)
			db.refuse(invalid, "without a fence", write)
			db.do("ROLLBACK")
		}
		db.do("BEGIN; SAVEPOINT p;" + admit("s", 8) + "RELEASE p; SAVEPOINT q;" + admit("s", 9) + "ROLLBACK TO q;" + write + "; COMMIT")
		db.do(admit("s", 8) + admit("s", 10) + write)
	})
}

func TestATransactionLeadsSeveralScopes(t *testing.T) {
	eitherWay(t, func(db *database, option string) {
		both := admit("a/b", 7) + admit("b", 9)
		db.do(both + "INSERT INTO work VALUES ('1', 'a/b', 7), ('2', 'b', 9); UPDATE work SET id = id || 'x'")
		db.do(admit("a/b", 7) + as("a/b", 7) + admit("b", 9) + as("b", 9) + "DELETE FROM work") // as sqlfence.Admit does
		db.do(admit("a/b", 7))
		db.refuse(invalid, "INSERT on", admit("a/b", 7)+"INSERT INTO work VALUES ('3', 'b')")
		if foreign := both + "INSERT INTO work VALUES ('3', 'c', 11)"; option == optional {
			db.do(foreign)
			db.do(both + "INSERT INTO work VALUES ('4', 'b', 12)")
			db.refuse(stale, "at least 12", admit("b", 9))
		} else {
			db.refuse(invalid, `may not act on "c"`, foreign)
		}
	})
}
