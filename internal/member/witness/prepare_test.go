//go:build linux

package witness

import (
	"context"
	"log/slog"
	"sync"
	"testing"
)

func TestAReportIsPreparedWhileAForkLivesButNotMade(t *testing.T) {
	f := newFixture(t)
	f.stop()
	l, err := Listen(f.socket)
	must(t, err)
	s := &Server{Logger: slog.New(slog.DiscardHandler), prepare: sync.OnceFunc(func() { f.reports <- "prepared" })}
	s.Report = func(_ context.Context, key Key) ([]uint64, error) {
		f.reports <- key
		return nil, nil
	}
	var serving sync.WaitGroup
	serving.Go(func() { s.Serve(t.Context(), l) })
	t.Cleanup(serving.Wait)

	m := f.member("forks")
	m.kill()
	f.expectReport("prepared")
	f.expectNoReport()
	must(t, m.stdin.Close())
	f.expectReport(m.key)
}

func TestAClosedWitnessIsNeverLaunched(t *testing.T) {
	p, err := Prepare()
	must(t, err)
	p.Close()
	must(t, p.Launch())
	if p.process != nil {
		t.Error("a process was started")
	}
}
