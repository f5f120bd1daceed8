package transport

import (
	"context"
	"crypto/tls"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// authInfo describes a QUIC connection in the way that grpc-go describes a TLS connection.
func authInfo(state tls.ConnectionState) credentials.TLSInfo {
	info := credentials.TLSInfo{State: state, CommonAuthInfo: credentials.CommonAuthInfo{SecurityLevel: credentials.PrivacyAndIntegrity}}
	if _, err := PeerIdentity(state); err == nil {
		info.SPIFFEID = state.VerifiedChains[0][0].URIs[0]
	}
	return info
}

// metadata returns the metadata of a call over HTTP/3. As in grpc-go, the channel's and the call's credentials both
// apply. They get the service's URI as their argument, and the method and connection in their context.
func (o *ChannelOptions) metadata(ctx context.Context, conn credentials.AuthInfo, method string, options []grpc.CallOption) (metadata.MD, error) {
	var ofCall credentials.PerRPCCredentials
	for _, option := range options {
		if given, ok := option.(grpc.PerRPCCredsCallOption); ok {
			ofCall = given.Creds
		}
	}
	md, _ := metadata.FromOutgoingContext(ctx)
	ctx = credentials.NewContextWithRequestInfo(ctx, credentials.RequestInfo{Method: method, AuthInfo: conn})
	for _, creds := range []credentials.PerRPCCredentials{o.PerRPC, ofCall} {
		if creds == nil {
			continue
		}
		more, err := creds.GetRequestMetadata(ctx, serviceURI(o.Address, method))
		if _, ok := status.FromError(err); !ok {
			err = status.Errorf(codes.Unauthenticated, "cannot get the call's credentials: %v", err)
		}
		if err != nil {
			return nil, err
		}
		md = metadata.Join(md, metadata.New(more))
	}
	return md, nil
}

// serviceURI returns the audience for which credentials issue a token, such as "https://node:7412/package.Service".
func serviceURI(address, method string) string {
	if end := strings.LastIndex(method, "/"); end >= 0 {
		method = method[:end]
	}
	return "https://" + strings.TrimSuffix(address, ":443") + method
}
