package transport

import (
	"context"
	"crypto/tls"
	"fmt"
	"sync"
	"syscall"
	"testing"
	"time"

	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/omnirelay/leadership/internal/system/disk"
)

// processorTime is what this process has used.
func processorTime() time.Duration {
	var u syscall.Rusage
	if err := syscall.Getrusage(syscall.RUSAGE_SELF, &u); err != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// benchSite is where all three nodes get their certificates.
type benchSite struct{ certificates *Certificates }

func newBenchSite(b *testing.B) *benchSite {
	b.Helper()
	a, err := NewAuthority(testCluster)
	if err != nil {
		b.Fatal(err)
	}
	pair, err := a.IssueNode("server")
	if err != nil {
		b.Fatal(err)
	}
	dir := b.TempDir()
	f := Files{CA: dir + "/ca.pem", Cert: dir + "/cert.pem", Key: dir + "/key.pem"}
	if err := pair.Save(f.Cert, f.Key); err != nil {
		b.Fatal(err)
	}
	if err := disk.Replace(f.CA, 0o600, a.CertPEM()); err != nil {
		b.Fatal(err)
	}
	c, err := LoadCertificates(f, nil)
	if err != nil {
		b.Fatal(err)
	}
	return &benchSite{certificates: c}
}

func (s *benchSite) options() FrontOptions {
	return FrontOptions{TLS: s.certificates.Server(Required, "h2")}
}

// BenchmarkDelivery is what an event costs that goes to a thousand subscribers, both
// ends together.
func BenchmarkDelivery(b *testing.B) {
	for name, p := range map[string]Preference{"HTTP2": OnlyHTTP2, "HTTP3": OnlyHTTP3} {
		for _, connections := range []int{10, 1000} {
			b.Run(fmt.Sprintf("%s/%d-connections", name, connections), func(b *testing.B) { deliver(b, p, connections, 1000) })
		}
	}
}

func deliver(b *testing.B, p Preference, connections, subscribers int) {
	s := newBenchSite(b)
	front := NewGRPCFront(s.options())
	source := &broadcast{event: &testpb.StreamingOutputCallResponse{Payload: &testpb.Payload{Body: make([]byte, 300)}}, next: make(chan struct{}), ready: make(chan struct{}, subscribers)}
	testpb.RegisterTestServiceServer(front.Server(), source)
	d, err := ListenDual("127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- front.Serve(d) }()
	ctx, cancel := context.WithCancel(context.Background())
	var readers, arrived sync.WaitGroup
	channels := make([]*Channel, connections)
	for i := range subscribers {
		if i < connections {
			if channels[i], err = NewChannel(ChannelOptions{Address: d.Addr(), TLS: s.tls, Prefer: p, DeadAfter: 30 * time.Second}); err != nil {
				b.Fatal(err)
			}
		}
		subscribe(ctx, b, channels[i%connections], &readers, &arrived)
	}
	for range subscribers {
		<-source.ready
	}
	before := processorTime()
	b.ResetTimer()
	for b.Loop() {
		arrived.Add(subscribers)
		source.send()
		arrived.Wait()
	}
	b.StopTimer()
	b.ReportMetric(float64((processorTime()-before).Nanoseconds())/1000/float64(b.N)/float64(subscribers), "cpu-µs/event")
	cancel()
	readers.Wait()
	for _, c := range channels {
		_ = c.Close()
	}
	(&site{grpc: front}).stop()
	if err := <-served; err != nil {
		b.Error(err)
	}
}

// subscribe reads events until ctx ends, and tells of each.
func subscribe(ctx context.Context, b *testing.B, c *Channel, readers, arrived *sync.WaitGroup) {
	b.Helper()
	stream, err := testpb.NewTestServiceClient(c).StreamingOutputCall(ctx, &testpb.StreamingOutputCallRequest{})
	if err != nil {
		b.Fatal(err)
	}
	readers.Go(func() {
		for {
			if _, err := stream.Recv(); err != nil {
				if ctx.Err() == nil {
					b.Error(err)
				}
				return
			}
			arrived.Done()
		}
	})
}

func (s *benchSite) tls() *tls.Config { return s.certificates.Client("server") }

// broadcast sends one event to all its streams at each call of send.
type broadcast struct {
	testpb.UnimplementedTestServiceServer
	event *testpb.StreamingOutputCallResponse
	ready chan struct{}

	mu   sync.Mutex
	next chan struct{} // closed when the next event is there
}

func (s *broadcast) wait() chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.next
}

func (s *broadcast) send() {
	s.mu.Lock()
	defer s.mu.Unlock()
	close(s.next)
	s.next = make(chan struct{})
}

func (s *broadcast) StreamingOutputCall(_ *testpb.StreamingOutputCallRequest, stream testpb.TestService_StreamingOutputCallServer) error {
	next := s.wait()
	s.ready <- struct{}{}
	for {
		select {
		case <-next:
		case <-stream.Context().Done():
			return nil
		}
		next = s.wait()
		if err := stream.Send(s.event); err != nil {
			return err
		}
	}
}
