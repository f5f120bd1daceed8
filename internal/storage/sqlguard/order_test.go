//go:build setup

package sqlguard_test

import (
	"fmt"
	"sync"
	"testing"
)

var levels = []string{"read committed", "repeatable read", "serializable"}

func begin(level string) string { return "BEGIN ISOLATION LEVEL " + level + "; SELECT 1;" }

// A successor that waited never acts on a snapshot from before its predecessor's commit, and the predecessor's further
// transactions do not get ahead of it.
func TestASuccessorThatWaitedSeesItsPredecessor(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		for i, level := range levels {
			scope := fmt.Sprint("s", i)
			bill := func(fence int) string {
				return fmt.Sprintf("INSERT INTO work SELECT '%[1]s-%[2]d', '%[1]s', %[2]d WHERE NOT EXISTS (SELECT FROM work WHERE scope = '%[1]s');", scope, fence)
			}
			admit := func(fence int) string { return fmt.Sprintf("SELECT admit('%s', %d);", scope, fence) }
			db.do(admit(7))
			old, next := db.open(), db.open()
			old.do(begin(level) + "SET LOCAL leadership.timeout = '0';" + bill(7))
			attempt := begin(level) + "SET LOCAL leadership.timeout = '0';" + admit(8) + bill(8) + "COMMIT"
			successor := next.start(attempt)
			db.awaitBlocked(1)
			late := db.open().start(begin(level) + admit(7))
			db.awaitBlocked(2)
			old.do("COMMIT")
			if err := <-late; stateOf(err) != stale {
				t.Fatalf("%s: the late transaction of the predecessor: %v", level, err)
			}
			err := <-successor
			if stateOf(err) == retry && level != "read committed" {
				err = next.try("ROLLBACK;" + attempt)
			}
			ok(t, err)
			if n := db.number("SELECT count(*) FROM work WHERE scope = '" + scope + "'"); n != 1 {
				t.Errorf("%s: the effect was applied %d times", level, n)
			}
		}
	})
}

func TestAStaleTransactionFailsWhateverItsSnapshotShows(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		for i, level := range levels {
			admit := func(fence int) string { return fmt.Sprintf("SELECT admit('s%d', %d);", i, fence) }
			db.do(admit(7))
			old, sibling := db.open(), db.open()
			old.do(begin(level) + admit(7))
			sibling.do(begin(level) + admit(7) + "COMMIT") // one fence is shared
			old.do("COMMIT;" + begin(level))
			db.do(admit(8))
			if state := stateOf(old.try(admit(7))); state != stale && (state != retry || level == "read committed") {
				t.Errorf("%s: %s", level, state)
			}
		}
	})
}

// Numbers are drawn after admission, so for different fences their order is that of the commits.
func TestRacingWriters(t *testing.T) {
	each(t, func(t *testing.T, db *database) {
		db.do("CREATE TABLE log (n bigserial, fence bigint)")
		var writers sync.WaitGroup
		for w := range 4 {
			s := db.open()
			writers.Go(func() {
				for i := range 150 {
					err := s.try(fmt.Sprintf("SELECT admit('s', %[1]d); INSERT INTO log (fence) VALUES (%[1]d)", i/3+w%2+1))
					if err != nil && stateOf(err) != stale {
						t.Error(err)
					}
				}
			})
		}
		writers.Wait()
		if last := db.number("SELECT max(fence) FROM log"); last != 51 {
			t.Errorf("the highest fence that wrote is %d, want 51", last)
		}
		if late := db.number("SELECT count(*) FROM (SELECT fence, max(fence) OVER (ORDER BY n) AS before FROM log) x WHERE fence < before"); late != 0 {
			t.Errorf("%d writes came after one with a higher fence", late)
		}
	})
}
