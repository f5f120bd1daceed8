package client

import (
	"cmp"
	"context"
	"fmt"
	"strconv"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// An event stream asks for heartbeats at an interval between these.
	minHeartbeat, maxHeartbeat = time.Second, 3 * time.Second
	// missedHeartbeats is how many heartbeats in a row may be missing.
	missedHeartbeats = 3
)

func (w *Watch) heartbeatMs() uint32 {
	interval := min(max(cmp.Or(w.Probe, maxHeartbeat), minHeartbeat), maxHeartbeat)
	return uint32(interval.Milliseconds()) //nolint:gosec // bounded above
}

// silenceLimit returns how long a stream with this response header may be silent. It is 0 if the node has promised no
// heartbeats.
func silenceLimit(header metadata.MD) time.Duration {
	for _, value := range header.Get(wire.HeartbeatHeader) {
		if ms, err := strconv.ParseUint(value, 10, 32); err == nil {
			return missedHeartbeats * max(time.Duration(ms)*time.Millisecond, minHeartbeat)
		}
	}
	return 0
}

// heartbeats reads an event stream, and ends it if it stays silent. Pings and health checks do not prove that a stream
// delivers data: a path may drop only large packets, and a proxy may answer pings itself.
type heartbeats struct {
	stream grpc.ServerStreamingClient[controlpb.LeadershipEvent]
	limit  time.Duration // 0: none
	leave  context.CancelCauseFunc
	timer  *time.Timer
}

// next returns the next event that is not a heartbeat. The time that the caller takes between calls does not count.
func (h *heartbeats) next() (*controlpb.LeadershipEvent, error) {
	for {
		if e, err := h.receive(); err != nil || !wire.IsHeartbeat(e) {
			return e, err
		}
	}
}

func (h *heartbeats) receive() (*controlpb.LeadershipEvent, error) {
	if h.limit == 0 {
		return h.stream.Recv()
	}
	if h.timer == nil {
		h.timer = time.AfterFunc(h.limit, func() { h.leave(fmt.Errorf("received no event or heartbeat for %v", h.limit)) })
	}
	h.timer.Reset(h.limit)
	defer h.timer.Stop()
	return h.stream.Recv()
}
