package explain

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

func TestAQueuedShardIsExplained(t *testing.T) {
	e := &explanation{status: registry.ScopeStatus{
		Spec: &logpb.ScopeSpec{Id: "shard/a/0"}, Vacancy: registry.Vacancy{Reason: registry.VacantStarting, Queued: true},
	}}
	if !strings.HasPrefix(e.whyVacant(), "It is queued") {
		t.Errorf("it is explained as %q", e.whyVacant())
	}
}
