package virtualcluster_test

import (
	"context"
	"path"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/testkit/testcluster"
)

// callTap counts the unary calls of members, and can make them fail.
type callTap struct {
	mu    sync.Mutex
	calls map[string]int
	bytes int // of the answers
	fault func(method string) error
}

// reset returns the counts since the last reset, and sets the fault, which may be nil.
func (p *callTap) reset(fault func(string) error) (calls map[string]int, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	calls, bytes = p.calls, p.bytes
	p.calls, p.bytes, p.fault = map[string]int{}, 0, fault
	return calls, bytes
}

func newCallTap() *callTap {
	return &callTap{calls: map[string]int{}}
}

func (p *callTap) intercept(ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, o ...grpc.CallOption) (err error) {
	p.mu.Lock()
	if p.calls[path.Base(method)]++; p.fault != nil {
		err = p.fault(path.Base(method))
	}
	p.mu.Unlock()
	if err == nil {
		err = invoke(ctx, method, request, reply, conn, o...)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.bytes += proto.Size(reply.(proto.Message))
	return err
}

// member is like [testcluster.Cluster.Member].
func (p *callTap) member(c scenario, o client.Options) *client.Client {
	proof := credentials.NewTLS(c.ClientTLS(testcluster.Certificate(c.Authority.IssueMember(o.MemberID))))
	o.Dial = func(endpoint string) (client.Conn, error) {
		return grpc.NewClient("passthrough:///"+endpoint, grpc.WithTransportCredentials(proof), c.DialOption(o.MemberID), grpc.WithUnaryInterceptor(p.intercept))
	}
	o.Cluster, o.UnsignedTokens, o.Logger, o.Clock, o.Witness = testcluster.ID, true, c.Logger, &testcluster.Clock{}, client.NoWitness
	for _, n := range c.Nodes {
		o.Endpoints = append(o.Endpoints, n.Address())
	}
	m := must(client.New(o))
	c.t.Cleanup(func() { _ = m.Close() })
	return m
}
