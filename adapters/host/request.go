package host

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
)

// calls are the callers that wait for an answer of the loop.
type calls struct {
	last    atomic.Uint64 // tag
	waiting sync.Map      // a chan answer by tag
}

// answer is what comes of a command, or of a read.
type answer struct {
	result *core.Result
	err    error
}

// answer ends a wait; whoever has given up does not mind.
func (c *calls) answer(tag uint64, a answer) {
	if ch, waits := c.waiting.LoadAndDelete(tag); waits {
		ch.(chan answer) <- a
	}
}

// ask hands an input to the loop and waits for the answer.
func (h *Host) ask(ctx context.Context, input func(tag uint64) log.Input) answer {
	tag, ch := h.calls.last.Add(1), make(chan answer, 1)
	h.calls.waiting.Store(tag, ch)
	defer h.calls.waiting.Delete(tag)
	if !h.inbox.offer(input(tag)) {
		return answer{err: &core.Error{Code: core.CodeOverloaded, Message: "too much is waiting on this node; nothing was done, retry later"}}
	}
	select {
	case a := <-ch:
		return a
	case <-h.done:
		if len(ch) > 0 { // of the last turn
			return <-ch
		}
		return answer{err: errStopped}
	case <-ctx.Done():
		return answer{err: ctx.Err()}
	}
}

// Do appends a command to the log and returns its result. If the registry refuses the command, the error
// is a [*core.Error]. If ctx ends first, the command may or may not have taken effect; retry it with the
// same request id.
func (h *Host) Do(ctx context.Context, c *logpb.Command) (*core.Result, error) {
	a := h.ask(ctx, func(tag uint64) log.Input { return log.Input{Request: &log.RequestInput{Tag: tag, Command: c}} })
	if r := a.result; r.GetCode() != "" {
		return r, &core.Error{Code: core.Code(r.Code), Field: r.Field, Message: r.Message}
	}
	return a.result, a.err
}

// ReadBarrier waits until this node's copy of the registry contains everything that any node had
// acknowledged before the call. A read after it is linearizable.
func (h *Host) ReadBarrier(ctx context.Context) error {
	return h.ask(ctx, func(tag uint64) log.Input { return log.Input{Read: &log.ReadInput{Tag: tag}} }).err
}
