package registry

import (
	"fmt"
	"testing"
)

func TestFailedPreparesDoNotKeepMovingOtherScopes(t *testing.T) {
	s := serving(t)
	for _, id := range []uint64{2, 3} {
		s.ok(fmt.Sprint("stand ", id, " kind=custom"))
	}
	for i := range 30 {
		s.ok(fmt.Sprint("declare custom/", i), fmt.Sprint("declare shard/second/", i))
	}
	s.answer("opened", 2, 3)
	c := s.workers("c", "prepares=1")[0]
	s.ok(fmt.Sprint("stand ", c, " kind=custom"))
	var settled uint64
	for second := range 40 {
		s.serve(1, 2, 3)
		for _, sc := range s.g.HandOvers(40) {
			answer := fmt.Sprint("resign ", c, " ready=", sc.Spec.Id)
			if s.g.scopes[sc.Spec.Id].isShard() {
				answer += " rests=" + sc.Spec.Id
			}
			s.ok(answer)
		}
		if second == 10 {
			settled = s.g.state.NextFence
		}
	}
	if n := s.g.state.NextFence - settled; n > 0 || s.g.sessions[4].FailedPrepares < 5 {
		t.Errorf("%d failed tries have caused %d elections", s.g.sessions[4].FailedPrepares, n)
	}
}
