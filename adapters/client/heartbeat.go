package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"google.golang.org/grpc"
)

const (
	// An event stream asks for heartbeats at an interval between these.
	minHeartbeat, maxHeartbeat = time.Second, 3 * time.Second
	// missedHeartbeats is how many heartbeats in a row may be missing.
	missedHeartbeats = 3
)

func (w *Watch) heartbeat() time.Duration {
	return min(max(cmp.Or(w.Probe, maxHeartbeat), minHeartbeat), maxHeartbeat)
}

// errSilent ends a stream whose heartbeats are missing.
var errSilent = errors.New("received no event or heartbeat")

// heartbeats reads a stream, and ends it if it stays silent. Pings and health checks do not prove that a stream
// delivers data: a path may drop only large packets, and a proxy may answer pings itself.
type heartbeats[M any] struct {
	stream grpc.ServerStreamingClient[M]
	conn   *connection
	limit  time.Duration
	leave  context.CancelCauseFunc
	timer  *time.Timer
}

// receive returns the next message. The time that the caller takes between calls does not count.
func (h *heartbeats[M]) receive() (*M, error) {
	if h.timer == nil {
		h.timer = time.AfterFunc(h.limit, func() { h.leave(fmt.Errorf("%w for %v", errSilent, h.limit)) })
	}
	h.timer.Reset(h.limit)
	defer h.timer.Stop()
	m, err := h.stream.Recv()
	if errors.Is(err, io.EOF) {
		return nil, errors.New("the node ended the stream")
	}
	if err == nil {
		h.conn.delivered()
	}
	return m, err
}
