package client

import (
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// raiseTTL follows [Options.RaiseTTL] when the first node welcomes the member. mu is held.
func (s *session) raiseTTL(now core.Time, w *controlpb.Welcome) {
	if s.o.RaiseTTL && s.raisedTTL.Load() == 0 {
		s.raisedTTL.Store(int64(s.own.member.RaiseTTL(now, safeTTL(w))))
	}
}

// warnOfShortTTL logs, once, that the TTL is below what a node calls safe. mu is held.
func (s *session) warnOfShortTTL(w *controlpb.Welcome) {
	if safe := safeTTL(w); s.ttl() < safe && !s.warnedOfTTL {
		s.warnedOfTTL = true
		s.logger.Warn("the TTL is too short for this cluster: the loss of a node can cost this member its scopes",
			"ttl", s.ttl(), "safeTTL", safe, "todo", "use a TTL of at least safeTTL")
	}
}

func safeTTL(w *controlpb.Welcome) time.Duration {
	return time.Duration(w.GetSafeTtlMs()) * time.Millisecond
}
