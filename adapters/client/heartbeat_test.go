package client

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// fadingNode answers every health check. Each of its streams carries one event and five heartbeats, and then nothing.
type fadingNode struct{}

func (fadingNode) Invoke(context.Context, string, any, any, ...grpc.CallOption) error { return nil }

func (fadingNode) Close() error { return nil }

func (fadingNode) NewStream(ctx context.Context, _ *grpc.StreamDesc, _ string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	return &fadingStream{ctx: ctx}, nil
}

type fadingStream struct {
	grpc.ClientStream
	ctx     context.Context
	request *controlpb.LeadershipSubscribeRequest
	sent    int
}

func (s *fadingStream) SendMsg(m any) error {
	s.request = m.(*controlpb.LeadershipSubscribeRequest)
	return nil
}

func (s *fadingStream) CloseSend() error { return nil }

func (s *fadingStream) Header() (metadata.MD, error) {
	return metadata.Pairs(wire.HeartbeatHeader, fmt.Sprint(s.request.GetHeartbeatMs())), nil
}

func (s *fadingStream) RecvMsg(m any) error {
	e := wire.Heartbeat()
	switch s.sent++; {
	case s.ctx.Err() != nil:
	case s.sent == 1:
		e = &controlpb.LeadershipEvent{Kind: controlpb.LeadershipEventKind_LEADERSHIP_EVENT_KIND_SCOPE_DECLARED, Revision: s.request.GetFromRevision() + 1}
	case s.sent <= 6:
		time.Sleep(time.Duration(s.request.GetHeartbeatMs()) * time.Millisecond)
	default:
		<-s.ctx.Done()
	}
	proto.Merge(m.(proto.Message), e)
	return s.ctx.Err()
}

func TestASilentEventStreamIsReplaced(t *testing.T) {
	replaced := func(silence, at string) []string {
		return []string{"event 1 at 0s", "received no event or heartbeat for " + silence + " at " + at, "event 2 at " + at, "2 connections"}
	}
	for name, test := range map[string]struct {
		probe, busy time.Duration // busy is how long the caller takes for the first event
		want        []string
	}{
		"default":     {want: replaced("9s", "24s")},
		"with probes": {probe: time.Second, want: replaced("3s", "8s")},
		"slow caller": {busy: time.Minute, want: replaced("9s", "1m24s")},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				if have := watchFading(t, test.probe, test.busy); !slices.Equal(have, test.want) {
					t.Errorf("have %q\nwant %q", have, test.want)
				}
			})
		})
	}
}

// watchFading describes what happens until the second event, or for an hour.
func watchFading(t *testing.T, probe, busy time.Duration) (story []string) {
	dialled, began := 0, time.Now()
	c := newClient(t, "alice", nil, func(o *Options) {
		o.Endpoints, o.OnlyEndpoints = []string{"node:1"}, true
		o.Dial = func(string) (Conn, error) { dialled++; return fadingNode{}, nil }
	})
	note := func(what any) {
		story = append(story, fmt.Sprint(what, " at ", time.Since(began).Truncate(time.Second)))
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
	defer cancel()
	for e, err := range c.Events(ctx, Watch{Probe: probe, OnNode: func(_ string, ended error) {
		if ended != nil {
			note(ended)
		}
	}}) {
		if err != nil {
			t.Fatal(err)
		}
		if note(fmt.Sprint("event ", e.Revision)); e.Revision == 2 {
			break
		}
		time.Sleep(busy)
	}
	return append(story, fmt.Sprint(dialled, " connections"))
}
