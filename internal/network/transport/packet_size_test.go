package transport

import (
	"net"
	"sync/atomic"
	"testing"

	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// relay forwards the datagrams of one client to a server, and drops those above limit without a word.
func relay(t *testing.T, server string, limit *atomic.Int64) (address string) {
	t.Helper()
	to, err := net.ResolveUDPAddr("udp", server)
	if err != nil {
		t.Fatal(err)
	}
	socket, err := net.ListenUDP("udp", &net.UDPAddr{IP: to.IP})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = socket.Close() })
	go func() {
		var client *net.UDPAddr
		for packet := make([]byte, 2048); ; {
			n, from, err := socket.ReadFromUDP(packet)
			switch {
			case err != nil:
				return
			case int64(n) > limit.Load():
			case from.Port == to.Port:
				_, _ = socket.WriteToUDP(packet[:n], client)
			default:
				client = from
				_, _ = socket.WriteToUDP(packet[:n], to)
			}
		}
	}()
	return socket.LocalAddr().String()
}

func TestAStreamSurvivesAPathThatNarrows(t *testing.T) {
	var limit atomic.Int64
	limit.Store(1472)
	s := serveGRPC(t, &testService{duplex: echo}, Limits{IdleTimeout: patience})
	c := s.channel(func(o *ChannelOptions) {
		o.Prefer, o.DeadAfter, o.Address = OnlyHTTP3, patience, relay(t, s.address, &limit)
	})
	stream, err := testpb.NewTestServiceClient(c).FullDuplexCall(patient(t))
	if err != nil {
		t.Fatal(err)
	}
	exchange := func() {
		t.Helper()
		if err := stream.Send(duplexRequest(5000)); err != nil {
			t.Fatal(err)
		}
		if r, err := stream.Recv(); len(r.GetPayload().GetBody()) != 5000 {
			t.Fatalf("with a limit of %d bytes: %v", limit.Load(), err)
		}
	}
	for range 100 { // enough round trips to discover the path's MTU
		exchange()
	}
	limit.Store(1280 - 40 - 8) // the least MTU of IPv6, less its header and that of UDP
	exchange()
}
