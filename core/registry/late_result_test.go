package registry_test

import (
	"testing"

	"github.com/omnirelay/leadership/core/registry/internal/registrytest"
)

func TestALateSuccessMakesAJobIdleInEveryView(t *testing.T) {
	for _, tc := range []struct {
		after []string
		idle  bool
	}{
		{nil, false},
		{[]string{"finish 2 job 1"}, true},
		{[]string{"finish 2 job 1 error=cancelled"}, false},
		{[]string{"finish 2 job 1", "cordon a", "stand 2 scope=job declare=1"}, false},
		{[]string{"finish 2 job 1", "stand 2 scope=job declare=1", "close 2 lapsed=1"}, false},
	} {
		s := registrytest.NewScript(t)
		s.OK("open a", "stand 1 scope=job declare=1", "begin 1 job 1 key", "close 1 lapsed=1", "open a")
		s.OK(tc.after...)
		now, listed := int64(s.Wall), s.Reg.Scopes()
		s.Reg.ExplainVacanciesAt(listed, now)
		if census := readCensus(s.Reg.Census(now))["job"]; census.Idle != tc.idle || listed[0].Idle != tc.idle || census.Led {
			t.Errorf("after %q, the census has %+v, and the list %+v", tc.after, census, listed[0])
		}
	}
}
