package client

import (
	"context"
	"runtime"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// maxBatchTakes keeps a batch well below a node's default limit on the size of a request.
	maxBatchTakes = 32
	// unbatchedFor is how long takes go alone after a batch was refused, as the nodes of 1.0 do.
	unbatchedFor = time.Minute
)

// takeBatcher sends the takes of concurrent jobs in one request. No take waits for another's answer to be sent.
type takeBatcher struct {
	mu        sync.Mutex
	open      *takeBatch // takes can still join it
	refusedAt time.Time
}

type takeBatch struct {
	calls   []*controlpb.BatchCall
	cancel  context.CancelFunc
	done    chan struct{}
	results []*controlpb.BatchResult // nil if the request was not sent, or has failed
}

// withoutValues keeps an interceptor from attributing a whole batch to the trace of its first caller.
type withoutValues struct{ context.Context }

func (withoutValues) Value(any) any { return nil }

// take returns nil unless r was answered as part of a batch. The caller must then send it alone, which is safe under the same
// request id, and gets it a refusal of its own.
func (t *takeBatcher) take(ctx context.Context, conn grpc.ClientConnInterface, r *controlpb.TakeRunRequest) *controlpb.TakeRunResponse {
	if _, has := metadata.FromOutgoingContext(ctx); has { // such as a traceparent, which is this take's alone
		return nil
	}
	t.mu.Lock()
	if time.Since(t.refusedAt) < unbatchedFor {
		t.mu.Unlock()
		return nil
	}
	b, shared := t.open, ctx
	if b == nil || len(b.calls) == maxBatchTakes {
		b = &takeBatch{done: make(chan struct{})}
		shared, b.cancel = context.WithCancel(withoutValues{ctx})
		t.open = b
	}
	index := len(b.calls)
	b.calls = append(b.calls, &controlpb.BatchCall{Take: r})
	t.mu.Unlock()

	if index == 0 {
		t.send(shared, conn, b)
	}
	select {
	case <-b.done:
	case <-ctx.Done():
		b.cancel() // a retry of the batch would begin a run that nobody waits for
		<-b.done
	}
	if b.results == nil {
		return nil
	}
	return b.results[index].GetTake()
}

// send lets the goroutines that are ready join b, and sends it if any has.
func (t *takeBatcher) send(ctx context.Context, conn grpc.ClientConnInterface, b *takeBatch) {
	defer close(b.done)
	defer b.cancel()
	runtime.Gosched()
	t.mu.Lock()
	if t.open == b {
		t.open = nil
	}
	t.mu.Unlock()
	if len(b.calls) == 1 {
		return
	}
	answer, err := controlpb.NewLeadershipRunServiceClient(conn).BatchCalls(ctx, &controlpb.BatchCallsRequest{Calls: b.calls})
	switch {
	case len(answer.GetResults()) == len(b.calls):
		b.results = answer.GetResults()
	case ctx.Err() == nil && !unanswered(err):
		t.mu.Lock()
		defer t.mu.Unlock()
		t.refusedAt = time.Now()
	}
}
