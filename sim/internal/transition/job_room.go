package transition

import (
	"cmp"
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/sim/check"
)

const (
	// shortHistory is how many keys a schedule keeps, and how many named keys are left in a shortened history.
	shortHistory = 8
	// The registry may reserve this many bytes for the result of each job's run, and for the current command.
	resultBytes, commandBytes = 256, 2 << 10
)

// checkJobRoom checks that jobs keep their limits, and lose keys only at a limit and in the documented order.
func (s *Step) checkJobRoom() {
	for _, j := range s.After.Jobs {
		if j != s.Before.job(j.Scope) {
			s.checkSchedules(j)
		}
	}
	for _, r := range s.Outcome.Records {
		had := s.Before.job(r.Scope)
		switch {
		case had == nil || len(s.Outcome.Commands) > 1:
		case r.Reason == core.ReasonHistoryShortened:
			s.checkShortened(had)
		case r.Reason == core.ReasonHistoryForgotten:
			short := len(namedKeys(had)) <= shortHistory || s.recordFor(had.Scope, core.ReasonHistoryShortened) != nil
			s.promise(s.jobsFull(), check.KeptKeysProperty, had.Scope, "was forgotten although the histories have room")
			s.promise(short, check.KeptKeysProperty, had.Scope, "was forgotten before its history was shortened")
		}
	}
}

func namedKeys(j *logpb.Job) []*logpb.JobKey {
	return slices.DeleteFunc(keysOf(j), func(k *logpb.JobKey) bool { return k.Period != nil })
}

// jobsFull reports whether the histories may have lacked room for the entry's command.
func (s *Step) jobsFull() bool {
	size := commandBytes
	for _, j := range s.Before.Jobs {
		size += proto.Size(j) + resultBytes
	}
	return size > cmp.Or(s.Limits.JobBytes, core.MaxJobBytes)
}

// checkSchedules checks the number of schedules, and of the superseded periods in each. Besides its latest keys, a schedule
// keeps those of the last run and of the last success.
func (s *Step) checkSchedules(j *logpb.Job) {
	past := map[string]int{}
	for _, k := range j.Keys {
		if k.Period == nil {
			continue
		}
		n := past[k.Period.Schedule]
		if s.superseded(j, k.Period) {
			n++
		}
		past[k.Period.Schedule] = n
		s.promise(n <= shortHistory+1, check.LimitsProperty, j.Scope, "keeps %d superseded periods of %s", n, k.Period.Schedule)
	}
	s.promise(len(past) <= core.MaxSchedules, check.LimitsProperty, j.Scope, "has %d schedules", len(past))
}

// checkShortened checks that a history was shortened for a reason, from its oldest keys on, and no further than necessary.
func (s *Step) checkShortened(had *logpb.Job) {
	const kept = check.KeptKeysProperty
	id, now, limit := had.Scope, s.After.job(had.Scope), cmp.Or(s.Limits.JobKeys, core.MaxJobKeys)
	s.promise(len(keysOf(had)) >= limit || s.jobsFull(), kept, id, "was shortened although it has room")
	if now == nil {
		return
	}
	named, older := namedKeys(had), ""
	for _, k := range named {
		if is := keyOf(now, k.Key, nil); is == nil {
			s.promise(older == "", kept, id, "forgot %s, but kept the older %s", k.Key, older)
		} else if same(is, k) && k.Key != had.LastRun.GetKey() {
			older = k.Key
		}
	}
	least := min(shortHistory, limit/8*7)
	s.promise(len(named) < len(keysOf(had)) || len(keysOf(now)) >= least, kept, id, "was shortened to fewer than %d keys", least)
}
