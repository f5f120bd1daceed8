package main

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The SDK needs both the header and the heartbeats to notice a stream that stops.
func TestEventsOverHTTPCarryHeartbeats(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set(wire.HeartbeatHeader, "10000")
		_, _ = io.WriteString(w, "retry: 1000\n\n: alive\n\n")
	}))
	defer node.Close()
	conn := newHTTPConn(node.URL, func() *tls.Config { return node.Client().Transport.(*http.Transport).TLSClientConfig })
	defer func() { _ = conn.Close() }()
	stream, err := controlpb.NewLeadershipControlServiceClient(conn).Subscribe(t.Context(), &controlpb.LeadershipSubscribeRequest{})
	if err != nil {
		t.Fatal(err)
	}
	if header, _ := stream.Header(); !slices.Equal(header.Get(wire.HeartbeatHeader), []string{"10000"}) {
		t.Errorf("the header is %v", header)
	}
	if e, err := stream.Recv(); !wire.IsHeartbeat(e) {
		t.Errorf("have %v, %v", e, err)
	}
}
