package registry_test

import (
	"fmt"
	"runtime/debug"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/ci/protocols/recorded"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

const moduleRoot = "../.."

// recordedFeatures must occur in the logs of every protocol that has them.
var recordedFeatures = []struct {
	name  string
	since uint32
	in    func(*registry.Outcome) bool
}{
	{"handover", 1, accepts(func(c *logpb.Command) bool { return c.GetTransfer() != nil })},
	{"new node", 1, accepts(func(c *logpb.Command) bool { return c.GetAddNode() != nil })},
	{"job", 4, accepts(func(c *logpb.Command) bool { return c.GetBeginRun() != nil })},
	{"Lease", 4, accepts(func(c *logpb.Command) bool { return c.GetWriteLease() != nil })},
	{"assignment", 5, accepts(func(c *logpb.Command) bool { return c.GetAssign() != nil })},
	{"paced batch", 9, func(out *registry.Outcome) bool { return out.Queued }},
	{"lapse", 9, func(out *registry.Outcome) bool {
		return slices.ContainsFunc(out.Records, func(r *core.Record) bool { return r.Reason == core.ReasonLapsed })
	}},
}

func accepts(wanted func(*logpb.Command) bool) func(*registry.Outcome) bool {
	return func(out *registry.Outcome) bool {
		i := slices.IndexFunc(out.Commands[:len(out.Results)], wanted)
		return i >= 0 && out.Results[i].Code == ""
	}
}

// Every released protocol gives the same replies, records, views and state as in its release, also after a restart from a snapshot.
// If this test fails, put the change behind a new rule. See docs/internals/protocols.md.
func TestRecordedLogsReplayUnchanged(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // replays make much garbage and keep little
	for _, release := range coretest.Must(recorded.Releases(moduleRoot)) {
		t.Run(fmt.Sprint("protocol=", release.Protocol), func(t *testing.T) {
			logs, err := recorded.Read(recorded.Path(moduleRoot, release.Protocol))
			if err != nil {
				t.Fatalf("%v; run go run ./ci/protocols record %s", err, release.Version)
			}
			seen := map[string]bool{}
			for _, l := range logs {
				replayRecorded(t, l, seen)
			}
			for _, f := range recordedFeatures {
				if f.since <= release.Protocol && !seen[f.name] {
					t.Errorf("the logs contain no %s", f.name)
				}
			}
		})
	}
}

func replayRecorded(t *testing.T, l recorded.Log, seen map[string]bool) {
	var last []*registry.Outcome
	err := l.Replay(func(outcomes []*registry.Outcome) {
		last = outcomes
		for _, f := range recordedFeatures {
			seen[f.name] = seen[f.name] || slices.ContainsFunc(outcomes, f.in)
		}
	})
	if err == nil {
		return
	}
	for _, out := range last {
		t.Logf("%.1000s", fmt.Sprint(out.Revision, out.Commands, out.Results))
		for _, r := range out.Records[:min(len(out.Records), 20)] {
			t.Log("  ", coretest.Record(r))
		}
	}
	t.Fatalf("Apply has changed outside the version gate: %v", err)
}
