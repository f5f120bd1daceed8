package transport

import (
	"io"
	"sync"
	"testing"
	"time"

	"github.com/quic-go/quic-go"
)

// BenchmarkDeliveryOverBareQUIC is the lower bound for [BenchmarkDelivery] over HTTP/3 with 1,000 connections. It sends
// the same bytes on plain QUIC streams, without HTTP/3, gRPC or any code of this package.
func BenchmarkDeliveryOverBareQUIC(b *testing.B) {
	const connections, protocol, size = 1000, "bare", 310
	s, config := newBenchSite(b), &quic.Config{MaxIdleTimeout: time.Minute}
	l, err := quic.ListenAddr("127.0.0.1:0", s.certificates.Server(Required, protocol), config)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	var arrived sync.WaitGroup
	streams := make([]*quic.SendStream, connections)
	for i := range streams {
		client, err := quic.DialAddr(b.Context(), l.Addr().String(), s.certificates.Client("server", protocol), config)
		if err != nil {
			b.Fatal(err)
		}
		server, err := l.Accept(b.Context())
		if err == nil {
			streams[i], err = server.OpenUniStream()
		}
		if err != nil {
			b.Fatal(err)
		}
		b.Cleanup(func() { _, _ = server.CloseWithError(0, ""), client.CloseWithError(0, "") })
		go func() {
			stream, err := client.AcceptUniStream(b.Context())
			for event := make([]byte, size); err == nil; {
				if _, err = io.ReadFull(stream, event); err == nil {
					arrived.Done()
				}
			}
		}()
	}
	event, before := make([]byte, size), processorTime()
	for b.Loop() {
		arrived.Add(connections)
		for _, stream := range streams {
			if _, err := stream.Write(event); err != nil {
				b.Fatal(err)
			}
		}
		arrived.Wait()
	}
	b.ReportMetric(float64((processorTime()-before).Microseconds())/float64(b.N)/connections, "cpu-µs/event")
}
