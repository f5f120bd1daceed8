package registry

import (
	"fmt"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core/logpb"
)

func TestATakeSkipsOnlyAFormationThatNobodyWaitsFor(t *testing.T) {
	emptied := func(s *script) {
		s.ok("open a stands=shard", "open b stands=shard", "open c stands=shard", "close 1", "close 2", "close 3")
	}
	for _, c := range []struct {
		name   string
		before func(*script)
		wins   bool
	}{
		{"the first formation", func(*script) {}, false},
		{"all candidates have left", emptied, true},
		{"a service starts again", func(s *script) { emptied(s); s.ok("open a stands=shard") }, false},
		{"lost leases may still run", func(s *script) {
			s.applyUnchecked(&logpb.Command{Kind: &logpb.Command_JumpFence{JumpFence: &logpb.JumpFence{Above: 100, LongestTtlNs: int64(time.Minute)}}})
		}, false},
	} {
		s := &script{t: t, registryStory: registryStory{g: New(0), term: 1}}
		s.ok("bootstrap formation=3", fmt.Sprint("activate version=", ProtocolVersion))
		c.before(s)
		take := &logpb.Stand{Session: s.do("open caller").Session, Selector: &logpb.Selector{Id: "lock"}, Declare: true, Once: true}
		r := s.applyUnchecked(&logpb.Command{Kind: &logpb.Command_Stand{Stand: take}})
		if r.Code != "" || (r.Fence != 0) != c.wins || !s.g.state.Forming {
			t.Errorf("%s: got {%v}, and forming is %v", c.name, r, s.g.state.Forming)
		}
	}
}
