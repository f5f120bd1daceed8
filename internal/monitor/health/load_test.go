package health

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/protobuf/types/known/durationpb"

	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestLoadIsATroubleOnlyIfLeasesAreAtRisk(t *testing.T) {
	for atRisk, state := range map[bool]State{false: Healthy, true: Degraded} {
		load := &controlpb.NodeLoad{
			Lagging: true, Renewals: 90, LateRenewals: 2, MeanRenewalWait: durationpb.New(time.Second / 20), LongestRenewalWait: durationpb.New(time.Second), LeasesAtRisk: atRisk,
			Queues:  []*controlpb.BulkQueue{{Name: "lists", Waiting: 60}, {Name: "events"}},
			Callers: []*controlpb.BusyCaller{{Name: "a\n\x1b", BusyPercent: 45}},
		}
		v := Advisor{}.Judge([]View{{Name: "new", Status: &controlpb.ReadStatusResponse{Load: load}}, {Name: "old", Status: &controlpb.ReadStatusResponse{}}}, time.Now())
		want := []string{`load on new: lagging (short of CPU time); renewals wait 50 ms, at most 1000 ms; 2 of 90 late; 60 queued for lists; busiest caller "a\n\x1b" (45%)`}
		if v.State != state || !slices.Equal(v.Load, want) {
			t.Errorf("got %+v, want %s and %q", v, state, want)
		}
	}
}
