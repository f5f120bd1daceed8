package route

import (
	"cmp"
	"os"

	"google.golang.org/grpc"
	"google.golang.org/grpc/attributes"
	"google.golang.org/grpc/balancer"
	"google.golang.org/grpc/balancer/pickfirst"
	"google.golang.org/grpc/resolver"
)

// With HTTPS_PROXY set, gRPC replaces a resolved address by that of the proxy. The policy directFirst puts the leader's own
// address in front again, so pick_first tries the proxy only if that address fails or is silent for 250 ms. Unlike a dialer
// of ours, it leaves the caller's dialer and [grpc.WithNoProxy] in effect.
const directFirst = "leadership_direct_first"

func init() { balancer.Register(directFirstBuilder{}) }

// preferDirect selects that policy if the environment names a proxy.
func preferDirect() grpc.DialOption {
	if cmp.Or(os.Getenv("HTTPS_PROXY"), os.Getenv("https_proxy")) == "" {
		return grpc.EmptyDialOption{}
	}
	return grpc.WithDefaultServiceConfig(`{"loadBalancingConfig": [{"` + directFirst + `": {}}]}`)
}

type directKey struct{}

// resolvedTo returns the state for a leader's address, with a copy that gRPC does not replace.
func resolvedTo(a resolver.Address) resolver.State {
	return resolver.State{Addresses: []resolver.Address{a}, Attributes: attributes.New(directKey{}, a)}
}

type directFirstBuilder struct{}

func (directFirstBuilder) Name() string { return directFirst }

func (directFirstBuilder) Build(cc balancer.ClientConn, o balancer.BuildOptions) balancer.Balancer {
	return directFirstBalancer{balancer.Get(pickfirst.Name).Build(cc, o)}
}

type directFirstBalancer struct{ balancer.Balancer }

func (b directFirstBalancer) UpdateClientConnState(s balancer.ClientConnState) error {
	if a, ok := s.ResolverState.Attributes.Value(directKey{}).(resolver.Address); ok { // pick_first drops duplicates
		s.ResolverState.Endpoints = append([]resolver.Endpoint{{Addresses: []resolver.Address{a}}}, s.ResolverState.Endpoints...)
	}
	return b.Balancer.UpdateClientConnState(s)
}
