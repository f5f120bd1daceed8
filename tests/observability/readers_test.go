//go:build setup && linux

package observability_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

const (
	// reportedWithin is how long a failure may look healthy to a reader.
	reportedWithin = time.Minute
	// recoveredWithin is how long the readers may take to show a new leader and no trouble.
	recoveredWithin = 2 * time.Minute
	lookEvery       = 2 * time.Second
)

// TestReadersReportEveryStoreFailure breaks each store in each way under a running leader, and prints what omnirelay status, its
// export, the page and the alerts say. Select rows with a pattern such as -run TestReaders/direct/redis/full.
func TestReadersReportEveryStoreFailure(t *testing.T) {
	var table failureTable
	t.Cleanup(func() { fmt.Print(table.markdown()) })
	for _, mode := range []mode{onNodes, inDirectMode} {
		for _, store := range harness.Stores {
			if mode == inDirectMode && (store == harness.Raft || store == string(storeserver.S3)) {
				continue
			}
			for _, f := range failuresOf(mode, store) {
				row := table.add(mode, store, f.name)
				t.Run(fmt.Sprintf("%s/%s/%s", mode, store, f.name), func(t *testing.T) {
					t.Parallel()
					row.cells = []string{"**the test could not finish**"}
					row.cells = newSite(t, mode, store).undergo(f)
					t.Log(strings.Join(row.cells, " | "))
				})
			}
		}
	}
}

// undergo causes a failure and repairs it. It returns the cells of the table's row.
func (s *site) undergo(f failure) []string {
	if f.prepare != nil {
		f.prepare(s)
	}
	if l, err := s.awaitService(); err != nil {
		s.t.Fatalf("before the failure: %v\n%s", err, l.details())
	}
	if f.cause == nil {
		return s.staysHealthy()
	}
	repair := f.cause(s)
	deadline := time.Now().Add(reportedWithin)
	repeatUntil(time.Now().Add(leaderTTL), func(bool) bool { s.scrape(); return !s.serviceRuns() }) // a lease may still run out
	if f.mended != nil && s.awaitMended(f, deadline) {
		leader := s.leaderCell()
		l, err := s.awaitService()
		judge := func(r reading) error {
			if r.watches {
				return errors.Join(r.recovered(), r.reports(f))
			}
			return r.recovered()
		}
		return slices.Concat([]string{leader}, s.cellsOf(l, judge), []string{s.recoveryCell("by itself", l, err)})
	}
	l := s.awaitReport(f, deadline)
	cells := append([]string{s.leaderCell()}, s.cellsOf(l, func(r reading) error { return r.reports(f) })...)
	switch {
	case f.mended != nil:
		return append(cells, s.recoveryCell("", l, errors.New("the registry has not mended itself")))
	case repair == nil:
		return append(cells, "not tried")
	}
	repair()
	l, err := s.awaitService()
	return append(cells, s.recoveryCell("after the repair", l, errors.Join(err, s.scrapes.alerts(s.t).recovered())))
}

func (s *site) leaderCell() string {
	if s.serviceRuns() {
		return "runs"
	}
	return "stopped"
}

func (s *site) recoveryCell(how string, l look, err error) string {
	if err != nil {
		s.t.Errorf("no recovery: %v\n%s", err, l.details())
		return "**WRONG: no**"
	}
	return how
}

// cellsOf describes a look and the alerts that follow from it. A reading that judge rejects fails the test, and is marked.
func (s *site) cellsOf(l look, judge func(reading) error) (cells []string) {
	for _, r := range append(l.readings(), s.scrapes.alerts(s.t)) {
		if err := judge(r); err != nil {
			s.t.Errorf("%v\n%s", err, r.output)
			r.text = "**WRONG: " + r.text + "**"
		}
		cells = append(cells, r.text)
	}
	return cells
}

// staysHealthy is the control. It watches for as long as a failure may go unreported.
func (s *site) staysHealthy() []string {
	var l look
	unhealthy := func(r reading) bool { return r.healthy() != nil }
	repeatUntil(time.Now().Add(reportedWithin), func(last bool) bool {
		if !last && !unhealthy(s.scrape()) {
			return false
		}
		l = s.look()
		return slices.ContainsFunc(l.readings(), unhealthy)
	})
	if l.leaderStopped || !l.listsLeader {
		s.t.Errorf("the leader has stopped, or is not exported:\n%s", l.details())
	}
	return slices.Concat([]string{s.leaderCell()}, s.cellsOf(l, reading.healthy), []string{""})
}

func (s *site) awaitMended(f failure, deadline time.Time) (mended bool) {
	repeatUntil(deadline, func(bool) bool { s.scrape(); mended = f.mended(s); return mended })
	return mended
}

// awaitReport waits until all readers report the failure at once. Only Prometheus looks until the metrics have the trouble, so
// no command or browser can have caused the report.
func (s *site) awaitReport(f failure, deadline time.Time) (l look) {
	silent := func(r reading) bool { return r.reports(f) != nil }
	repeatUntil(deadline, func(last bool) bool {
		if !last && silent(s.scrape()) {
			return false
		}
		l = s.look()
		return !slices.ContainsFunc(l.readings(), silent)
	})
	return l
}

// awaitService starts the leader whenever it has stopped, as a service manager does. It waits until the readers show the leader
// and no current trouble.
func (s *site) awaitService() (l look, err error) {
	repeatUntil(time.Now().Add(recoveredWithin), func(last bool) bool {
		if s.leader == nil || s.leader.Ended() {
			s.startLeader()
		}
		if err = s.scrape().recovered(); (err != nil || !s.serviceRuns()) && !last {
			return false
		}
		l = s.look()
		for _, r := range l.readings() {
			err = errors.Join(err, r.recovered())
		}
		if l.leaderStopped || !l.listsLeader {
			err = errors.Join(err, errors.New("the export lists no running leader"))
		}
		return err == nil
	})
	return l, err
}

// repeatUntil calls done until it returns true. The last call begins after the deadline.
func repeatUntil(deadline time.Time, done func(last bool) bool) {
	for tick := time.Tick(lookEvery); ; <-tick {
		if last := time.Now().After(deadline); done(last) || last {
			return
		}
	}
}
