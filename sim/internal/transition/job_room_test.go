package transition

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/sim/check"
)

// crowdedSteps returns the steps of a registry in which a few jobs get more keys than its limits allow.
func crowdedSteps(t *testing.T, limits registry.Limits) []Step {
	t.Helper()
	var commands []*logpb.Command
	for i := range 300 {
		done := &logpb.EditJob{Scope: fmt.Sprint("job/", i/25+i%2), Key: fmt.Sprint("key-", i), Complete: true}
		commands = append(commands, &logpb.Command{Kind: &logpb.Command_EditJob{EditJob: done}})
	}
	return stepsOf(t, limits, commands...)
}

func roomViolations(s Step) (texts []string) {
	s.Fail = func(_ check.Property, _, format string, args ...any) {
		texts = append(texts, fmt.Sprintf(format, args...))
	}
	s.checkJobRoom()
	return texts
}

// changeJobs replaces the jobs of a state by changed copies.
func changeJobs(s *State, change func(*logpb.Job)) *State {
	changed := &State{State: proto.CloneOf(s.State)}
	for _, j := range changed.Jobs {
		change(j)
	}
	return changed
}

func addPeriods(s *Step, n int, period func(i int) *logpb.Period) {
	s.After = changeJobs(s.After, func(j *logpb.Job) {
		for i := range n {
			j.Keys = append(j.Keys, &logpb.JobKey{Key: fmt.Sprint(i), Period: period(i)})
		}
	})
}

func TestKeysAreLostOnlyAtALimitAndInOrder(t *testing.T) {
	steps := slices.Concat(crowdedSteps(t, registry.Limits{JobKeys: 16}), crowdedSteps(t, registry.Limits{JobBytes: 3500}))
	for _, s := range steps {
		if got := roomViolations(s); len(got) > 0 {
			t.Fatalf("a correct step is reported: %q", got)
		}
	}
	for want, spoil := range map[string]func(*Step){
		"was shortened although it has room": func(s *Step) { s.Limits = registry.Limits{} },
		"although the histories have room":   func(s *Step) { s.Limits = registry.Limits{} },
		"but kept the older": func(s *Step) {
			s.After = changeJobs(s.Before, func(j *logpb.Job) { j.Keys = j.Keys[:len(j.Keys)-1] })
		},
		"shortened to fewer than 8 keys": func(s *Step) {
			s.After = changeJobs(s.After, func(j *logpb.Job) { j.Keys = j.Keys[len(j.Keys)-1:] })
		},
		"before its history was shortened": func(s *Step) {
			s.Before = changeJobs(s.Before, func(j *logpb.Job) { j.Keys = slices.Repeat(j.Keys, 9) })
		},
		"has 17 schedules": func(s *Step) {
			addPeriods(s, core.MaxSchedules+1, func(i int) *logpb.Period { return &logpb.Period{Schedule: fmt.Sprint(i)} })
		},
		"keeps 10 superseded periods": func(s *Step) {
			addPeriods(s, 11, func(i int) *logpb.Period { return &logpb.Period{Schedule: "1s", StartS: int64(i)} })
		},
	} {
		if !slices.ContainsFunc(steps, func(s Step) bool {
			spoil(&s)
			return strings.Contains(strings.Join(roomViolations(s), "\n"), want)
		}) {
			t.Errorf("no spoiled step is reported with %q", want)
		}
	}
}
