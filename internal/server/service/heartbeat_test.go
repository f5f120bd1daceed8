package service_test

import (
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc/codes"

	"github.com/omnirelay/leadership/internal/server/service"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestHeartbeatsGoOnlyToCallersThatAsk(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, func(o *service.Options) { o.Heartbeat = 5 * time.Millisecond })
		old, asks := st.subscribe(&controlpb.LeadershipSubscribeRequest{}), st.subscribe(&controlpb.LeadershipSubscribeRequest{HeartbeatMs: 100})
		for e, want := range map[*subscription][]string{old: nil, asks: {"100"}} {
			if header, err := e.stream.Header(); err != nil || !slices.Equal(header.Get(wire.HeartbeatHeader), want) {
				t.Fatalf("the header is %v (%v), want %v", header, err, want)
			}
		}
		for beats := 0; beats < 3; {
			if e := asks.next(); wire.IsHeartbeat(e) && e.GetRevision() == 0 {
				beats++
			}
		}
		st.node.Declare("a")
		if first, second := old.next(), old.next(); wire.IsHeartbeat(first) || second.GetScope() != "a" {
			t.Errorf("a caller that asked for no heartbeats got %v and %v", first, second)
		}
	})
}

func TestTheHeartbeatIntervalIsLimited(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t)
		for _, ms := range []uint32{99, 300_001} {
			_, err := st.subscribe(&controlpb.LeadershipSubscribeRequest{HeartbeatMs: ms}).stream.Recv()
			checkRefusal(t, err, codes.InvalidArgument, "heartbeat_ms")
		}
	})
}
