package transport

import (
	"context"
	"crypto/tls"
	"net"
	"testing"
	"testing/synctest"
	"time"
)

func TestAHandshakeAfterOneThatRanOutOfTimeIsWaitedFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &freshCredentials{o: &ChannelOptions{TLS: func() *tls.Config { return &tls.Config{} }}}
		for _, want := range []time.Duration{dialTimeout, longHandshake} {
			conn, _ := net.Pipe()
			ctx, cancel := context.WithTimeout(t.Context(), longHandshake) // as grpc does
			began := time.Now()
			if _, _, err := f.ClientHandshake(ctx, "node:1", conn); err == nil || time.Since(began) != want {
				t.Errorf("ended after %v, want %v: %v", time.Since(began), want, err)
			}
			cancel()
		}
	})
}
