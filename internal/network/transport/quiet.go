package transport

import (
	"context"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// monitor wakes Go's monitor thread for every message that may start work, because a program needs that thread to preempt its
// goroutines. A channel's own reads let it sleep, since it would cause most wake-ups of an idle member.
type monitor struct{ wake func() }

func (m monitor) call(ctx context.Context, method string, args, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption) error {
	defer m.wake()
	return invoke(ctx, method, args, reply, conn, options...)
}

func (m monitor) stream(ctx context.Context, desc *grpc.StreamDesc, conn *grpc.ClientConn, method string, begin grpc.Streamer, options ...grpc.CallOption) (grpc.ClientStream, error) {
	defer m.wake()
	stream, err := begin(ctx, desc, conn, method, options...)
	if err != nil {
		return nil, err
	}
	return &wakingStream{ClientStream: stream, monitor: m}, nil
}

type wakingStream struct {
	grpc.ClientStream
	monitor
	renewed bool // the last message acknowledged a keepalive
}

// RecvMsg lets the monitor sleep only for an acknowledgement that follows another, because the first may begin a lease.
func (s *wakingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	response, _ := m.(*controlpb.AttachResponse)
	before := s.renewed
	if s.renewed = err == nil && response.GetAcknowledgement() != nil; !before || !s.renewed {
		s.wake()
	}
	return err
}
