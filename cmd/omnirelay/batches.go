package main

import (
	"cmp"
	"crypto/sha256"
	"fmt"

	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
)

// maxRequestBytes is the size of the largest request that a node accepts by default.
const maxRequestBytes = 64 << 10

// batches sends a list of scopes of any length, in as few requests as a node's limits allow.
type batches[T any, R proto.Message] struct {
	items   []T
	most    int                                 // items in one request
	request func(requestID string, batch []T) R // must not send anything
	send    func(R) error
	done    string // what a successful request does to its scopes, such as "were declared"
	remedy  string // after a failure midway; empty if the same command can be repeated
}

// run sends the requests in order. If one fails after others have succeeded, the error says how far it came.
// It also says that the cause concerns only that request, because a refusal can read "nothing was assigned".
func (b batches[T, R]) run(a *asker) error {
	defer a.progress.Done()
	for sent := 0; sent < len(b.items); {
		r, n := b.next(a, b.items[sent:])
		if err := b.send(r); err != nil && sent > 0 {
			return fmt.Errorf("stopped after %d of %s %s; %s; the next request failed: %w",
				sent, plural(len(b.items), "scope"), b.done, cmp.Or(b.remedy, "it is safe to repeat the command"), err)
		} else if err != nil {
			return err
		}
		if sent += n; sent < len(b.items) {
			a.progress.Tell("%d of %s %s", sent, plural(len(b.items), "scope"), b.done)
		}
	}
	return nil
}

// next returns a request for the first n of the remaining items.
func (b batches[T, R]) next(a *asker, rest []T) (r R, n int) {
	for n = min(len(rest), b.most); ; {
		if r = b.request(a.requestID, rest[:n]); n < len(b.items) {
			r = b.request(batchID(r), rest[:n])
		}
		size := a.sizeOf(r)
		if size <= maxRequestBytes || n == 1 {
			return r, n
		}
		n = max(1, n*maxRequestBytes/size)
	}
}

// batchID derives a request id from a request's content. A repeated command may find other batches, so their positions
// would not identify them.
func batchID(r proto.Message) string {
	data, _ := proto.MarshalOptions{Deterministic: true}.Marshal(r) // sending it reports an invalid request
	return fmt.Sprintf("%x", sha256.Sum256(data))
}

// sizeOf returns the size of a request in the largest encoding that one of the nodes may get.
func (a *asker) sizeOf(r proto.Message) int {
	if len(a.urls) == 0 {
		return proto.Size(r)
	}
	data, _ := protojson.Marshal(r) // sending it reports an invalid request
	return max(len(data), proto.Size(r))
}
