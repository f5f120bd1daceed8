//go:build setup

package postgres_test

import (
	"fmt"
	"testing"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

func TestDirectPublishesWithTheChangeAndOutlastsABrokenAuditTable(t *testing.T) {
	t.Parallel()
	server := start(t)
	c, admin, jobs := openCopy(t, server.URL()), session(t, server.URL()), 0
	runJobs := func() {
		for range 40 {
			jobs++
			runJob(t, c, fmt.Sprint(jobs), true)
		}
	}
	published := func() bool {
		return value[int](t, admin, "SELECT count(*) FROM leadership.audit WHERE kind = 'STEPPED_DOWN'") == jobs
	}
	runJobs()
	poll.Until(t, "the audit table", published)
	if n := value[int](t, admin, "SELECT count(*) FROM leadership.audit a WHERE NOT EXISTS (SELECT FROM leadership.cell c WHERE c.xmin = a.xmin)"); n > 0 {
		t.Errorf("%d rows were written in transactions of their own", n)
	}

	query(t, admin, "ALTER TABLE leadership.audit ADD CONSTRAINT broken CHECK (false) NOT VALID")
	runJobs()
	poll.Until(t, "pending records", func() bool { return value[bool](t, admin, "SELECT EXISTS (SELECT FROM leadership.pending)") })
	query(t, admin, "ALTER TABLE leadership.audit DROP CONSTRAINT broken")
	runJobs()
	poll.Until(t, "the audit table", published)
}
