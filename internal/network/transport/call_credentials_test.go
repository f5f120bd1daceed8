package transport

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	testpb "google.golang.org/grpc/interop/grpc_testing"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// inspecting checks the connection as OAuth credentials do, and sends what it was told in the header that it names.
type inspecting string

func (inspecting) RequireTransportSecurity() bool { return true }

func (header inspecting) GetRequestMetadata(ctx context.Context, uri ...string) (map[string]string, error) {
	info, _ := credentials.RequestInfoFromContext(ctx)
	if err := credentials.CheckSecurityLevel(info.AuthInfo, credentials.PrivacyAndIntegrity); err != nil {
		return nil, err
	}
	if header == "" {
		return nil, errors.New("the token has expired")
	}
	conn := info.AuthInfo.(credentials.TLSInfo)
	return map[string]string{string(header): fmt.Sprintf("%v %s %s %s", uri, info.Method, conn.SPIFFEID, tls.VersionName(conn.State.Version))}, nil
}

func TestCredentialsCanInspectTheConnection(t *testing.T) {
	bothWays(t, func(t *testing.T, p Preference, protocol string) {
		received := make(chan metadata.MD, 1)
		s := serveGRPC(t, &testService{unary: func(ctx context.Context, _ *testpb.SimpleRequest) (*testpb.SimpleResponse, error) {
			md, _ := metadata.FromIncomingContext(ctx)
			received <- md
			return &testpb.SimpleResponse{OauthScope: Protocol(ctx)}, nil
		}}, Limits{})
		client := testpb.NewTestServiceClient(s.channel(func(o *ChannelOptions) { o.Prefer, o.PerRPC = p, inspecting("Of-Channel") }))
		reply, err := client.UnaryCall(patient(t), &testpb.SimpleRequest{}, grpc.PerRPCCredentials(inspecting("of-call")))
		if err != nil || reply.GetOauthScope() != protocol {
			t.Fatalf("got a reply over %q and the error %v, want a reply over %s", reply.GetOauthScope(), err, protocol)
		}
		want := "[https://" + s.address + "/grpc.testing.TestService] /grpc.testing.TestService/UnaryCall spiffe://" + testCluster + "/node/server TLS 1.3"
		md := receive(t, received)
		for _, header := range []string{"of-channel", "of-call"} {
			if got := md.Get(header); len(got) != 1 || got[0] != want {
				t.Errorf("%s: got %q, want %q", header, got, want)
			}
		}

		client = testpb.NewTestServiceClient(s.channel(func(o *ChannelOptions) { o.Prefer, o.PerRPC = p, inspecting("") }))
		if _, err := client.UnaryCall(patient(t), &testpb.SimpleRequest{}); status.Code(err) != codes.Unauthenticated {
			t.Errorf("with failing credentials: got %v, want UNAUTHENTICATED", err)
		}
	})
}
