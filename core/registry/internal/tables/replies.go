package tables

import (
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
)

// replyWindow keeps the replies to the latest MaxReplies requests, so that a retry takes effect
// once and gets the same reply. Each request carries a base: a revision that its sender had seen
// before it first sent the request. If the request was executed, its revision is above the base.
// So a request whose base is below the newest forgotten reply may be a retry of a forgotten one,
// and is refused.
type replyWindow struct {
	state     *logpb.State // holds the replies, oldest first, and ReplyHorizon, the revision of the newest forgotten one
	ByRequest map[string]*logpb.Reply
	Limit     int
}

func newReplyWindow(state *logpb.State) replyWindow {
	w := replyWindow{state: state, ByRequest: make(map[string]*logpb.Reply, len(state.Replies)), Limit: core.MaxReplies}
	for _, r := range state.Replies {
		w.ByRequest[r.RequestId] = r
	}
	return w
}

// lookup returns the reply already given to the request, a refusal when the request may be a retry
// whose reply is forgotten, or nil when it is new. The refusal names now, the current revision, as
// a base that stays valid while others send requests.
func (w *replyWindow) lookup(requestID string, base, now uint64) *core.Result {
	if r := w.ByRequest[requestID]; r != nil {
		return r.Result
	}
	if base < w.state.ReplyHorizon {
		return &core.Result{Code: string(core.CodeTooOld), Field: "base", Revision: now,
			Message: "the request may have been executed, but its reply is no longer kept; read the state, then send it again with a base of at least this revision"}
	}
	return nil
}

// Add stores a reply, and drops the oldest ones beyond the limit.
func (w *replyWindow) Add(requestID string, revision uint64, result *core.Result) {
	r := &logpb.Reply{RequestId: requestID, Revision: revision, Result: result}
	w.ByRequest[requestID] = r
	w.state.Replies = append(w.state.Replies, r)
	for len(w.state.Replies) > w.Limit {
		old := w.state.Replies[0]
		w.state.Replies[0] = nil
		w.state.Replies = w.state.Replies[1:]
		w.state.ReplyHorizon = old.Revision
		delete(w.ByRequest, old.RequestId)
	}
}

// Replied returns the answer to a command that may be a retry: the original reply, or a refusal if
// its reply may have been forgotten. nil means that the command is new.
func (g *Tables) Replied(c *logpb.Command) *core.Result {
	return g.Replies.lookup(c.RequestId, c.Base, g.State.Revision)
}
