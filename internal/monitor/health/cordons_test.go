package health

import (
	"strings"
	"testing"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestOneCommandLiftsAllListedCordons(t *testing.T) {
	status := &controlpb.ReadStatusResponse{ScopeCordonCount: 64}
	for _, id := range []string{"a", "b", "job/x", "shard/s/0", "shard/s/1"} {
		status.ScopeCordons = append(status.ScopeCordons, &controlpb.ScopeCordon{Scope: id})
	}
	var v Verdict
	Advisor{}.judgePlacement(&v, status)
	if want := "uncordon a b job/x 'shard/s/*'`"; !strings.Contains(v.Notes[0], want) {
		t.Errorf("got %q, want %s", v.Notes, want)
	}
}
