package transport

import (
	"net"
	"strings"
	"testing"

	testpb "google.golang.org/grpc/interop/grpc_testing"

	"github.com/omnirelay/leadership/internal/testkit/resolvetest"
)

func TestOnlyHTTP3PassesASilentAddress(t *testing.T) {
	s, name := serveGRPC(t, answering(), Limits{}), resolvetest.New(t)
	name.TwoAddresses.Store(true)
	silent, err := net.ListenPacket("udp", strings.Replace(s.address, "127.0.0.1", "127.0.0.2", 1))
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = silent.Close() }()
	tried := make(chan error, 1)
	go func() { _, _, err := silent.ReadFrom(make([]byte, 2048)); tried <- err }()
	c := s.channel(func(o *ChannelOptions) { o.Prefer, o.Address = OnlyHTTP3, name.In(s.address) })
	if _, err := testpb.NewTestServiceClient(c).UnaryCall(patient(t), &testpb.SimpleRequest{}); err != nil {
		t.Fatal(err)
	}
	if err := receive(t, tried); err != nil {
		t.Errorf("the silent address was not tried: %v", err)
	}
}
