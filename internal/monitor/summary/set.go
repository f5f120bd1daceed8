package summary

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// setTally counts the shards of one set.
type setTally struct {
	*controlpb.SetStatus
	shares   map[*Process]*controlpb.ProcessShare
	longest  time.Duration // of the stalled shards
	unserved Unserved
}

func (s *setTally) add(e *registry.CensusEntry, leader *Process) {
	if e.Unserved {
		s.unserved.add(unservedScope(e))
	}
	switch s.Shards++; {
	case leader != nil:
		s.addLed(e, leader)
	case e.Vacancy.Reason == registry.VacantScopeCordoned:
		s.Cordoned++
	case e.Idle:
		s.Idle++
	case e.Vacancy.Queued:
		s.Queued++
		s.addCause(e)
	default:
		s.Vacant++
		s.addCause(e)
	}
}

func (s *setTally) addLed(e *registry.CensusEntry, leader *Process) {
	share := s.shares[leader]
	if share == nil {
		share = &controlpb.ProcessShare{MemberId: leader.Member, Process: leader.Name}
		s.shares[leader] = share
	}
	switch {
	case !e.Scope.Opening:
		s.Open++
		share.Open++
	case e.OpeningFor < core.SlowOpening:
		s.Opening++
		share.Opening++
	default:
		s.Stalled++
		share.Stalled++
		s.longest, s.StalledExamples = max(s.longest, e.OpeningFor), withExample(s.StalledExamples, e.Scope.Spec.Id)
	}
}

func (s *setTally) addCause(e *registry.CensusEntry) {
	reason := Cause(e.Vacancy)
	at := slices.IndexFunc(s.Causes, func(c *controlpb.VacancyCause) bool { return c.Reason == reason })
	if at < 0 {
		at, s.Causes = len(s.Causes), append(s.Causes, &controlpb.VacancyCause{Reason: reason})
	}
	c := s.Causes[at]
	c.Shards++
	c.Examples = withExample(c.Examples, e.Scope.Spec.Id)
}

// withExample keeps the lowest ids, sorted.
func withExample(ids []string, id string) []string {
	if at, _ := slices.BinarySearch(ids, id); at < examples {
		ids = slices.Insert(ids, at, id)
	}
	return ids[:min(len(ids), examples)]
}

func (s *setTally) finish() *controlpb.SetStatus {
	slices.SortFunc(s.Causes, func(a, b *controlpb.VacancyCause) int {
		return cmp.Or(cmp.Compare(b.Shards, a.Shards), cmp.Compare(a.Reason, b.Reason))
	})
	s.Shares = slices.SortedFunc(maps.Values(s.shares), func(a, b *controlpb.ProcessShare) int {
		return cmp.Or(cmp.Compare(b.Stalled, a.Stalled), cmp.Compare(led(b), led(a)), cmp.Compare(a.MemberId, b.MemberId), cmp.Compare(a.Process, b.Process))
	})
	for _, share := range s.Shares {
		s.Processes++
		s.StalledProcesses += min(share.Stalled, 1)
		s.SmallestShare, s.LargestShare = min(cmp.Or(s.SmallestShare, s.Shards), led(share)), max(s.LargestShare, led(share))
	}
	if s.longest > 0 {
		s.StalledFor = durationpb.New(s.longest)
	}
	s.UnservedSince = s.unserved.total().since()
	return s.SetStatus
}

func led(s *controlpb.ProcessShare) uint32 { return s.Open + s.Opening + s.Stalled }
