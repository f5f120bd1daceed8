package registry

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
)

func TestAHandoverSeesTheEarlierCommandsOfItsEntry(t *testing.T) {
	const better = "open c stands=custom prepares=1"
	for _, c := range []struct {
		before  []string
		between string
		want    uint64
	}{
		{nil, better, 3},
		{[]string{better}, "note 3 term=1 number=1", 2},
	} {
		s := newScript(t, "declare x y", "open a stands=custom", "open b stands=custom prepares=1")
		s.ok(c.before...)
		entry := &logpb.Entry{WallNs: int64(s.wall)}
		for i, line := range []string{"transfer x", c.between, "transfer y"} {
			command := s.command(coretest.Parse(t, line))
			command.RequestId = fmt.Sprint("together-", i)
			entry.Commands = append(entry.Commands, command)
		}
		if _, err := s.g.Apply(s.g.Revision()+1, 1, coretest.MustMarshal(t, entry)); err != nil {
			t.Fatal(err)
		}
		if got := s.g.scopes["y"].Ask.GetPreparing(); got != c.want {
			t.Errorf("after %q, session %d prepares, want %d", c.between, got, c.want)
		}
	}
}

func TestASessionStatesItsTimeToPrepare(t *testing.T) {
	const tenMinutes, transfer = "600000", "transfer x to=b"
	for _, c := range []struct {
		version uint32
		label   string
		lines   []string
		want    time.Duration
	}{
		{version10, tenMinutes, []string{transfer}, 10 * time.Minute},
		{version9, tenMinutes, []string{transfer}, core.MaxPrepare},
		{version10, "soon", []string{transfer}, core.MaxPrepare},
		{version10, "1", []string{transfer}, core.MaxPrepare},
		{version10, "9000000000000000000", []string{transfer}, 30 * time.Minute},
		{version10, tenMinutes, []string{"cordon a drain=1"}, 10 * time.Minute},
		{version10, tenMinutes, []string{"cordon a drain=1 within=5s"}, core.MaxPrepare},
		{version10, tenMinutes, []string{"cordon a drain=1 within=1m"}, time.Minute},
		{version10, tenMinutes, []string{transfer, "cordon a drain=1 within=5s"}, core.MaxPrepare},
		{version10, tenMinutes, []string{"cordon a drain=1", "cordon a process=p drain=1 within=5s"}, core.MaxPrepare},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			s := newScript(t, "declare x", "open a stands=custom process=p", "open b stands=custom prepares=1 labels=prepare-timeout-ms:"+c.label)
			s.g.state.RulesVersion = c.version
			s.g = restoreCopy(t, s.g)
			s.ok(c.lines...)
			s.wantDue(c.want, 1)
		})
	}
}

func TestALongPrepareDoesNotKeepTheRegistrarFromOtherScopes(t *testing.T) {
	s := serving(t)
	s.workers("c", "prepares=1 labels=prepare-timeout-ms:600000")
	s.wantMoves(8)
	s.serve(1)
	s.wantMoves(0)
}

func TestALongPrepareIsCutShortIfTheSuccessorCannotBeElected(t *testing.T) {
	for line, want := range map[string]time.Duration{
		"cordon b":                   core.MaxPrepare,
		"cordon b drain=1":           core.MaxPrepare,
		"cordon b process=p drain=1": core.MaxPrepare,
		"withdraw 2 kind=custom":     core.MaxPrepare,
		"withdraw 2 kind=shard":      10 * time.Minute,
		"cordon c":                   10 * time.Minute,
	} {
		t.Run(line, func(t *testing.T) {
			s := newScript(t, "declare x", "open a stands=custom",
				"open b stands=custom,shard process=p prepares=1 labels=prepare-timeout-ms:600000", "cordon a drain=1")
			s.ok("open c stands=custom", line)
			s.wantDue(want, 1)
		})
	}
}

func TestExplainShowsThatAWorkerFailsToPrepare(t *testing.T) {
	s := serving(t)
	c := s.workers("c", "prepares=1")[0]
	failed := func() bool {
		e, _ := s.g.Explain(shardID(23), int64(s.wall))
		return slices.ContainsFunc(e.Candidates, func(c Candidate) bool { return c.PrepareFailed && c.HeldBack == ObstacleOpening })
	}
	if s.serve(1); failed() {
		t.Error("the first Prepare has not failed yet")
	}
	s.pass(core.MaxPrepare)
	s.applyUnchecked(&logpb.Command{RequestId: "insist", Kind: &logpb.Command_Insist{Insist: &logpb.Insist{Leaderships: s.g.Overdue(int64(s.wall), 8)}}})
	if s.serve(5); len(s.g.sessions[core.SessionID(c)].preparing) == 0 || !failed() {
		t.Error("the failure is not shown during the next try")
	}
}
