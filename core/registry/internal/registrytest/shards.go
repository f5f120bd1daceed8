package registrytest

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry/internal/tables"
)

func ShardID(i int) string { return fmt.Sprintf("shard/s/%04d", i) }

// WithShards returns a script with n vacant shards, in which session 1 leads global-control under fence 1.
func WithShards(t *testing.T, n int) *Script {
	declare := "declare"
	for i := range n {
		declare += " " + ShardID(i)
	}
	return NewScript(t, "open ctl stands=global", "declare global-control", declare)
}

// Established returns a script in which the workers a, b and c, sessions 2 to 4, have long led 20 shards each.
func Established(t *testing.T, options string) *Script {
	s := WithShards(t, 60)
	for _, name := range []string{"a", "b", "c"} {
		s.Worker(name, options)
	}
	s.Pass(core.ColdStart)
	s.Pass(time.Hour)
	s.WantShares("a:20 b:20 c:20")
	return s
}

// Serving returns a script in which the reporting workers a and b, sessions 2 and 3, have long served 12 shards each.
func Serving(t *testing.T) *Script {
	s := WithShards(t, 24)
	s.Worker("a", "reports=1")
	s.Worker("b", "reports=1")
	s.Serve(4, 2, 3)
	s.Pass(time.Hour)
	s.WantShares("a:12 b:12")
	return s
}

// Worker opens a session of member w that campaigns for all shards as the process name, and returns its id.
func (s *Script) Worker(name, options string) uint64 {
	return s.Do("open w stands=shard process=" + name + " " + options).Session
}

// Workers starts a reporting worker for each letter of names.
func (s *Script) Workers(names, options string) (ids []uint64) {
	for _, name := range names {
		ids = append(ids, s.Worker(string(name), "reports=1 "+options))
	}
	return ids
}

// Pass advances the clock, restarts from a snapshot, and holds the elections that are due.
func (s *Script) Pass(d time.Duration) {
	s.Wall, s.Reg = s.Wall+d, RestoreCopy(s.T, s.Reg)
	due, _, _ := s.Reg.PlanElectionsAt(0, int64(s.Wall))
	s.ApplyUnchecked(&logpb.Command{RequestId: fmt.Sprint("elect", s.Reg.Revision()), Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: due}}})
}

// ReleaseRequested makes the leaders resign the scopes that they have been asked to hand over.
func (s *Script) ReleaseRequested() {
	for _, sc := range s.Reg.HandOvers(core.MaxScopes) {
		if !sc.Ask.Preparing {
			s.OK(fmt.Sprint("resign ", sc.Leader.Session, " ", sc.Spec.Id, " ", sc.Fence))
		}
	}
}

// TakeStep makes the moves that rebalancing may start now.
func (s *Script) TakeStep() {
	plan, _ := s.Reg.PlanMovesAt(0, int64(s.Wall))
	for _, m := range s.Reg.NextStep(plan, len(plan), int64(s.Wall)) {
		s.Apply(&logpb.Command{RequestId: fmt.Sprint("move", s.Reg.Revision()), Kind: &logpb.Command_Transfer{Transfer: m}})
	}
	s.ReleaseRequested()
}

func (s *Script) ExpireSession(id uint64) {
	s.ApplyUnchecked(&logpb.Command{Kind: &logpb.Command_Keeper{Keeper: &logpb.KeeperDecision{
		Term: 1, Number: s.Reg.Revision(), Kind: logpb.KeeperDecision_KIND_EXPIRE, Session: id,
	}}})
}

// ShardOwners maps each led shard to its leader's process. It skips the first token, which must be that of global-control.
func (s *Script) ShardOwners() map[string]string {
	owners := map[string]string{}
	for _, t := range s.Reg.Tokens()[1:] {
		owners[t.Scope] = t.Process
	}
	return owners
}

// WantShares checks how many shards each process leads, written as "a:20 b:20".
func (s *Script) WantShares(want string) {
	s.T.Helper()
	shares := map[string]int{}
	for _, process := range s.ShardOwners() {
		shares[process]++
	}
	if got := fmt.Sprint(shares); got != "map["+want+"]" {
		s.T.Fatalf("the shares are %s, want %s", got, want)
	}
}

// Answer makes sessions send a command about each shard that they are opening, and returns the number of those shards.
func (s *Script) Answer(command string, ids ...uint64) (n int) {
	for _, id := range core.SortedKeysWhere(s.Machine().Opening, func(sc *tables.Scope) bool { return slices.Contains(ids, sc.Leader) }) {
		s.OK(fmt.Sprint(command, " ", s.Machine().Scopes[id].Leader, " ", id, " ", s.Machine().Scopes[id].Fence))
		n++
	}
	return n
}

// Serve advances the clock by seconds. In each one, the registry rebalances and the healthy sessions open their shards.
func (s *Script) Serve(seconds int, healthy ...uint64) {
	for range seconds {
		s.Pass(time.Second)
		s.TakeStep()
		s.Answer("opened", healthy...)
	}
}

// TestBatch is the number of shards in a batch; see [Script.Paced].
const TestBatch = 4

// Paced limits each later entry to [TestBatch] shards, and returns s.
func (s *Script) Paced() *Script {
	s.MaxShards = new(uint32(TestBatch))
	return s
}

// ElectBatch advances the clock, restarts from a snapshot, and elects the next batch, which it returns.
func (s *Script) ElectBatch(after time.Duration) []string {
	s.Wall, s.Reg = s.Wall+after, RestoreCopy(s.T, s.Reg)
	due := s.Reg.PlanBatch(TestBatch, int64(s.Wall)).Shards
	s.ApplyUnchecked(&logpb.Command{RequestId: fmt.Sprint("batch", s.Reg.Revision()), Kind: &logpb.Command_Elect{Elect: &logpb.Elect{Scopes: due}}})
	return due
}

// EmptyQueue elects batches, pause apart, until no shard is queued. It then checks that no ended session remains.
func (s *Script) EmptyQueue(pause time.Duration) {
	s.T.Helper()
	for n := 0; len(s.ElectBatch(pause)) > 0; n++ {
		if n > 100 {
			s.T.Fatal("the queue does not end")
		}
	}
	if len(s.Machine().State.EndedSessions)+len(s.Machine().EndedSessions)+s.Machine().EndedBytes != 0 {
		s.T.Fatalf("ended sessions remain: %v", s.Machine().State.EndedSessions)
	}
}
