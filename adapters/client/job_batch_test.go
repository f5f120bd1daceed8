package client

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// silentNode answers no call. It passes on each batch.
type silentNode struct {
	grpc.ClientConnInterface
	batches chan *controlpb.BatchCallsRequest
}

func (n silentNode) Invoke(ctx context.Context, _ string, request, _ any, _ ...grpc.CallOption) error {
	if ctx.Value(silentNode{}) != nil {
		panic("a batch has the values of one caller")
	}
	n.batches <- request.(*controlpb.BatchCallsRequest)
	<-ctx.Done()
	return status.FromContextError(ctx.Err()).Err()
}

func TestABatchEndsWhenOneOfItsCallersLeaves(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // so that the callers are all ready when the first one yields
	virtual.Test(t, func(t *testing.T) {
		var batcher takeBatcher
		var leave sync.Map
		node, returned := silentNode{batches: make(chan *controlpb.BatchCallsRequest, maxBatchTakes)}, make(chan bool, maxBatchTakes)
		for range maxBatchTakes {
			ctx, cancel := context.WithCancel(context.WithValue(t.Context(), silentNode{}, true))
			defer cancel()
			r := &controlpb.TakeRunRequest{}
			leave.Store(r, cancel)
			go func() { returned <- batcher.take(ctx, node, r) == nil }()
		}
		synctest.Wait()
		calls, before := (<-node.batches).Calls, len(returned)
		cancel, _ := leave.Load(calls[len(calls)-1].Take)
		cancel.(context.CancelFunc)()
		synctest.Wait()
		if len(returned)-before != len(calls) || !batcher.refusedAt.IsZero() {
			t.Errorf("%d of %d callers have returned, and batches count as refused at %v", len(returned)-before, len(calls), batcher.refusedAt)
		}
		for range len(returned) {
			if alone := <-returned; !alone {
				t.Error("a caller has an answer")
			}
		}
	})
}

func TestATakeWithMetadataGoesAlone(t *testing.T) {
	batcher := takeBatcher{open: &takeBatch{}}
	ctx := metadata.AppendToOutgoingContext(t.Context(), "traceparent", "its own")
	if answer := batcher.take(ctx, nil, &controlpb.TakeRunRequest{}); answer != nil || len(batcher.open.calls) > 0 {
		t.Errorf("got %v, and the batch has %v", answer, batcher.open.calls)
	}
}
