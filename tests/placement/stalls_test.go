package placement_test

import (
	"context"
	"sync"
	"time"

	"google.golang.org/grpc"
)

const (
	stalledWorker = "stalled"
	stallEvery    = 5 * time.Second
	// stallFor counts from a renewal. The worker then stops within its margin, but keeps its session.
	stallFor = 1400 * time.Millisecond
)

// lateRenewals lets the link of one worker among four stall again and again.
func lateRenewals(load time.Duration) func(*service) {
	return func(s *service) {
		p := program{load: takes(load)}
		s.start(stalledWorker, p)
		s.running(3, p)
		s.beginFault()
		s.endFault(2 * time.Minute)
	}
}

func (s *service) linkOf(process string, conn grpc.ClientConnInterface) grpc.ClientConnInterface {
	if process != stalledWorker {
		return conn
	}
	return &stallingConn{ClientConnInterface: conn, s: s}
}

// A stallingConn delays the incoming messages of its streams during the fault.
type stallingConn struct {
	grpc.ClientConnInterface
	s     *service
	mu    sync.Mutex
	began time.Time // the latest stall
}

func (c *stallingConn) NewStream(ctx context.Context, d *grpc.StreamDesc, method string, o ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.ClientConnInterface.NewStream(ctx, d, method, o...)
	if err != nil {
		return nil, err
	}
	return stallingStream{stream, c}, nil
}

func (c *stallingConn) delay() time.Duration {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.s.faulty.Load() && time.Since(c.began) >= stallEvery {
		c.began = time.Now()
	}
	return time.Until(c.began.Add(stallFor))
}

type stallingStream struct {
	grpc.ClientStream
	conn *stallingConn
}

func (s stallingStream) RecvMsg(m any) error {
	err := s.ClientStream.RecvMsg(m)
	time.Sleep(s.conn.delay())
	return err
}
