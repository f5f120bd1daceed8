package service

import (
	"context"
	"fmt"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Two keys of one day. The later one starts an hour after the earlier one, and would supersede it.
const earlierKey, laterKey = "2026-12-01T00:00:00-07:00", "2026-12-01T00:00:00-08:00"

// jobSource is a registry in which the only member leads the scope "job", and is elected again after each run.
type jobSource struct {
	Source
	t        *testing.T
	g        *registry.Registry
	beforeDo func()
	schedule string // of the next requests
}

func newJobSource(t *testing.T) *jobSource {
	s := &jobSource{t: t, g: registry.New(0), beforeDo: func() {}, schedule: "24h America/Vancouver"}
	s.apply(&logpb.Command{Kind: &logpb.Command_Bootstrap{Bootstrap: &logpb.Bootstrap{ClusterId: "demo", Voters: []uint64{1}}}})
	s.say("activate", "activate")
	s.say("open", "open a")
	s.say("stand", "stand 1 scope=job declare=1")
	return s
}

func (s *jobSource) say(verb, line string) {
	s.apply(coretest.Commands[verb](coretest.Parse(s.t, line)))
}

func (s *jobSource) apply(c *logpb.Command) *core.Result {
	s.t.Helper()
	c.RequestId = fmt.Sprint("r", s.g.Revision())
	if err := registry.CompleteCommand(c); err != nil {
		s.t.Fatal(err)
	}
	noon := time.Date(2026, 12, 1, 19, 0, 0, 0, time.UTC)
	entry, err := proto.Marshal(&logpb.Entry{Proposer: 1, WallNs: noon.UnixNano(), Commands: []*logpb.Command{c}})
	if err != nil {
		s.t.Fatal(err)
	}
	out, err := s.g.Apply(s.g.Revision()+1, 1, entry)
	if err != nil || out.Results[0].Code != "" {
		s.t.Fatal(out, err)
	}
	return out.Results[0]
}

func (s *jobSource) View(f func(*registry.Registry, replica.Status)) {
	f(s.g, replica.Status{Ready: true})
}
func (s *jobSource) ReadBarrier(context.Context) error { return nil }

func (s *jobSource) Do(_ context.Context, c *logpb.Command) (*core.Result, error) {
	s.beforeDo()
	return s.apply(c), nil
}

func (s *jobSource) request(key string) *controlpb.BeginRunRequest {
	scope, _ := s.g.Scope("job")
	return &controlpb.BeginRunRequest{
		Session: 1, Scope: "job", FenceToken: scope.Leader.Fence,
		Key: key, Period: durationpb.New(24 * time.Hour), Schedule: s.schedule, MaxAttempts: 2,
	}
}

// announce and beginAsRelease04 record a key as it is.
func (s *jobSource) announce(key string) {
	work, _ := wire.WorkOf(s.request(key))
	s.apply(&logpb.Command{Kind: &logpb.Command_AnnouncePeriod{AnnouncePeriod: &logpb.AnnouncePeriod{Scope: "job", Key: key, Period: work.Period}}})
}

func (s *jobSource) beginAsRelease04(key string) {
	c, _ := wire.BeginRunCommand(s.request(key))
	s.apply(c)
}

func (s *jobSource) finish(options string) {
	s.say("finish", fmt.Sprint("finish 1 job ", s.request("").FenceToken, options))
}

func (s *jobSource) wantBegin(key, verdict string, attempts uint32) {
	s.t.Helper()
	ctx := access.WithCaller(s.t.Context(), access.Caller{Name: "a", Member: "a", Role: access.RoleMember})
	got, err := New(Options{Source: s}).BeginRun(ctx, s.request(key))
	if err != nil || got.Verdict != verdict || verdict == core.KeyDue && got.Attempts != attempts {
		s.t.Fatalf("%s: got %v, %v; want %s with %d attempts", key, got, err, verdict, attempts)
	}
}

func TestAnotherKeyOfThePeriodSupersedesNothing(t *testing.T) {
	s := newJobSource(t)
	s.beforeDo = func() { s.announce(laterKey) } // after the server has read the history
	s.wantBegin(earlierKey, core.KeyDue, 1)
	s.wantBegin(earlierKey, core.KeyDue, 1) // the answer was lost
}

func TestAttemptsCountUnderOneKeyOfThePeriod(t *testing.T) {
	s := newJobSource(t)
	s.beginAsRelease04(earlierKey)
	s.announce(laterKey)
	s.finish(" error=full")
	s.wantBegin(laterKey, core.KeyDue, 2)
	s.finish(" error=full")
	s.wantBegin(earlierKey, core.KeyExhausted, 0)
	s.wantBegin(laterKey, core.KeyExhausted, 0)
}

func TestASuccessUnderAnyKeyOfThePeriodCounts(t *testing.T) {
	s := newJobSource(t)
	s.beginAsRelease04(earlierKey)
	s.finish(" error=full")
	s.beginAsRelease04(laterKey)
	s.finish("")
	s.wantBegin(earlierKey, core.KeyCompleted, 0)

	s = newJobSource(t)
	s.announce(laterKey)
	s.apply(&logpb.Command{Kind: &logpb.Command_EditJob{EditJob: &logpb.EditJob{Scope: "job", Key: earlierKey, Complete: true}}})
	s.wantBegin(earlierKey, core.KeyCompleted, 0) // as a named key
}

func (s *jobSource) as(schedule string) *jobSource {
	s.schedule = schedule
	return s
}

func TestAliasesOfAZoneAreOneSchedule(t *testing.T) {
	for _, c := range []struct{ a, b, offset string }{
		{"24h US/Eastern", "24h America/New_York", "-05:00"}, {"24h", "24h GMT", "Z"}, {"24h GMT", "24h", "Z"},
	} {
		day := func(n int) string { return fmt.Sprintf("2026-11-%dT00:00:00%s", n, c.offset) }
		s := newJobSource(t)
		s.as(c.a).wantBegin(day(20), core.KeyDue, 1)
		s.finish("")
		s.as(c.b).wantBegin(day(20), core.KeyCompleted, 0)
		s.wantBegin(day(19), core.KeySuperseded, 0)

		s.as(c.b).announce(day(21)) // two callers at once
		s.as(c.a).announce(day(21))
		s.wantBegin(day(21), core.KeyDue, 1)
		s.finish(" error=full")
		s.as(c.b).wantBegin(day(21), core.KeyDue, 2)
		s.finish(" error=full")
		s.as(c.a).wantBegin(day(21), core.KeyExhausted, 0)

		s.as(c.a).announce(day(23)) // not the name of the last run
		s.as(c.b).wantBegin(day(22), core.KeySuperseded, 0)
		s.wantBegin(day(23), core.KeyDue, 1)
		s.finish("")
		if got := s.g.JobHistory("job").Problems(time.Date(2027, 1, 1, 0, 0, 0, 0, time.UTC).UnixNano(), nil); len(got) != 1 || got[0].Key != day(23) {
			t.Errorf("%v: the problems are %v, want only that of the latest run", c, got)
		}
	}
}

func TestZonesWithEqualClocksAreSeparateSchedules(t *testing.T) {
	s := newJobSource(t)
	for _, schedule := range []string{"24h Europe/Berlin", "24h Europe/Oslo"} {
		s.as(schedule).wantBegin("2026-12-01T00:00:00+01:00", core.KeyDue, 1)
		s.finish("")
	}
}
