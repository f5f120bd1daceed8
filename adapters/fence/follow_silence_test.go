package fence

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// fading is a node whose streams carry some heartbeats, and then nothing.
type fading struct {
	grpc.ClientStream
	heartbeats, streams int

	ctx  context.Context
	left int
}

func (f *fading) Subscribe(ctx context.Context, _ *controlpb.LeadershipSubscribeRequest, _ ...grpc.CallOption,
) (grpc.ServerStreamingClient[controlpb.LeadershipEvent], error) {
	f.ctx, f.left, f.streams = ctx, f.heartbeats, f.streams+1
	return f, nil
}

func (f *fading) Recv() (*controlpb.LeadershipEvent, error) {
	if f.left--; f.left >= 0 {
		return wire.Heartbeat(), nil
	}
	<-f.ctx.Done()
	return nil, f.ctx.Err()
}

func TestFollowReplacesAStreamWhoseHeartbeatsStop(t *testing.T) {
	for heartbeats, streams := range map[int]int{0: 1, 1: 2} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
			defer cancel()
			node := &fading{heartbeats: heartbeats}
			if _ = newGuard(t, Options{}).Follow(ctx, node); node.streams != streams {
				t.Errorf("after %d heartbeats it opened %d streams, want %d", heartbeats, node.streams, streams)
			}
		})
	}
}
