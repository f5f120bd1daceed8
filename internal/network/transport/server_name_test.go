package transport

import (
	"crypto/tls"
	"strings"
	"testing"

	testpb "google.golang.org/grpc/interop/grpc_testing"
)

func TestServerNameReplacesTheHostOfTheAddress(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		s := serveGRPC(t, answering(), Limits{})
		for name, valid := range map[string]bool{"": true, "server": true, "another.example": false} {
			c := s.channel(func(o *ChannelOptions) {
				config := o.TLS()
				config.ServerName, config.VerifyConnection = name, nil
				o.Prefer, o.TLS = p, func() *tls.Config { return config }
			})
			_, err := testpb.NewTestServiceClient(c).UnaryCall(patient(t), &testpb.SimpleRequest{})
			if (err == nil) != valid || err != nil && p == OnlyHTTP2 && !strings.Contains(err.Error(), "not "+name) {
				t.Errorf("ServerName %q: %v", name, err)
			}
		}
	})
}
