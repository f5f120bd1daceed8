package transport

import (
	"crypto/tls"
	"math/big"
	"net/http"
	"testing"

	testpb "google.golang.org/grpc/interop/grpc_testing"
)

// rotate gives the site a new certificate.
func (s *site) rotate() {
	s.t.Helper()
	pair, err := s.authority.IssueNode("server")
	if err == nil {
		err = pair.Save(s.server.Cert, s.server.Key)
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// TestCertificatesAreReplacedUnderStandingStreams: what stands goes on; who connects
// anew sees the new certificate.
func TestCertificatesAreReplacedUnderStandingStreams(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, _ string) {
		s := serveGRPC(t, &testService{duplex: echo}, Limits{})
		seen := make(chan *big.Int, 10) // the certificate of each handshake
		client := func() testpb.TestServiceClient {
			return testpb.NewTestServiceClient(s.channel(func(o *ChannelOptions) {
				trusting := o.TLS
				o.Prefer, o.TLS = p, func() *tls.Config {
					config := trusting()
					verify := config.VerifyConnection
					config.VerifyConnection = func(state tls.ConnectionState) error {
						seen <- state.PeerCertificates[0].SerialNumber
						return verify(state)
					}
					return config
				}
			}))
		}
		open := func(c testpb.TestServiceClient) testpb.TestService_FullDuplexCallClient {
			t.Helper()
			stream, err := c.FullDuplexCall(patient(t))
			if err != nil {
				t.Fatal(err)
			}
			say(t, stream)
			return stream
		}
		old := client()
		standing := open(old)
		before := receive(t, seen)
		s.rotate()
		say(t, standing)
		open(old)
		if len(seen) > 0 {
			t.Error("the channel connected anew")
		}
		open(client())
		if receive(t, seen).Cmp(before) == 0 {
			t.Error("a new connection sees the old certificate")
		}
		say(t, standing)
	})
}

func TestTheWebFrontReplacesItsCertificateToo(t *testing.T) {
	for _, protocol := range []string{HTTP2, HTTP3} {
		t.Run(protocol, func(t *testing.T) {
			s := serveWeb(t, okHandler, Limits{})
			serial := func() *big.Int {
				rt := s.plainClient(protocol)
				r, err := http.NewRequestWithContext(patient(t), http.MethodGet, "https://"+s.address, nil)
				if err != nil {
					t.Fatal(err)
				}
				response, err := rt.RoundTrip(r)
				if err != nil {
					t.Fatal(err)
				}
				_ = response.Body.Close()
				if response.Header.Get(ProtocolHeader) != protocol {
					t.Errorf("over %s", response.Header.Get(ProtocolHeader))
				}
				return response.TLS.PeerCertificates[0].SerialNumber
			}
			before := serial()
			s.rotate()
			if serial().Cmp(before) == 0 {
				t.Error("a new connection sees the old certificate")
			}
		})
	}
}
