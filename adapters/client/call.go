package client

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// Invoke implements [grpc.ClientConnInterface], so that a Client can be passed to generated code such as
// [controlpb.NewLeadershipRegistryServiceClient].
//
// A call goes to the node that answered last, and then to the others in turn. If nodes are reachable but cannot
// serve, Invoke retries until ctx ends. If none is reachable, it returns after trying each once. A call may arrive
// twice, so a write must have a request id.
func (c *Client) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	c.keepUp()
	failed := map[string]error{} // the last one of each node
	for ctx.Err() == nil {
		address, ok := c.calls.next(ctx, "")
		if !ok {
			break
		}
		err := c.invokeAt(ctx, address, method, args, reply, options)
		if after, _ := advice(err); !unanswered(err) && (after == 0 || status.Code(err) != codes.ResourceExhausted) {
			c.calls.served()
			c.calls.prefer(address)
			return err
		}
		c.calls.refused(address, err)
		if end, bounded := ctx.Deadline(); bounded && !time.Now().Before(end) {
			<-ctx.Done() // gRPC reads the clock, and may have seen the end before the timer has fired
		}
		if ctx.Err() != nil && len(failed) > 0 {
			break // what nodes said before tells more
		}
		failed[address] = fmt.Errorf("%s: %w", address, err)
		if all := inOrder(failed); len(all) >= len(c.nodes.all()) && !slices.ContainsFunc(all, isThere) {
			return errors.Join(all...)
		}
	}
	if len(failed) == 0 {
		return status.FromContextError(ctx.Err()).Err()
	}
	return errors.Join(inOrder(failed)...)
}

func inOrder(failed map[string]error) (all []error) {
	for _, address := range slices.Sorted(maps.Keys(failed)) {
		all = append(all, failed[address])
	}
	return all
}

func (c *Client) invokeAt(ctx context.Context, address, method string, args, reply any, options []grpc.CallOption) error {
	conn, err := c.conns.to(address)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, callWithin)
	defer cancel()
	return conn.Invoke(ctx, method, args, reply, options...)
}

// NewStream implements [grpc.ClientConnInterface]. The stream ends when its node fails; [Client.Events] resumes on
// another node instead.
func (c *Client) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	address, _ := c.calls.pick(time.Now(), "")
	conn, err := c.conns.to(address)
	if err != nil {
		return nil, err
	}
	return conn.NewStream(ctx, desc, method, options...)
}

// isThere reports whether a node that did not answer may do so later: it said so, or is paused.
func isThere(err error) bool {
	return status.Code(err) == codes.DeadlineExceeded || len(status.Convert(err).Details()) > 0
}

// unanswered reports whether another node may do better.
func unanswered(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded
}

// keepUp has the client learn of nodes that come and go, from its first use to its end.
func (c *Client) keepUp() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.learning && !c.closing && !c.o.OnlyEndpoints {
		c.learning = true
		c.tasks.Go(func() {
			for backoff.Sleep(c.ctx, backoff.Jitter(learnEvery)) {
				c.learn()
			}
		})
	}
}

// learn finds out which nodes there are: those of the options may all be replaced one day.
func (c *Client) learn() {
	ctx, cancel := context.WithTimeout(c.ctx, callWithin) // nodes that are slow are left alone until the next time
	defer cancel()
	answer, err := controlpb.NewLeadershipMeshServiceClient(c).ListNodes(ctx, &controlpb.ListNodesRequest{})
	if err != nil {
		return // those that are known have to do
	}
	nodes := slices.Clone(c.o.Endpoints)
	for _, n := range answer.GetNodes() {
		if address := n.GetGrpcAddress(); checkEndpoint(address) == nil && !slices.Contains(nodes, address) {
			nodes = append(nodes, address)
		}
	}
	c.nodes.set(nodes)
	c.conns.keep(nodes)
}
