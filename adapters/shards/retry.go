package shards

import (
	"context"
	"slices"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/system/backoff"
)

// maxBroken is how often [Open] retries after a broken connection, which takes 15 to 30 s. An overloaded node closes
// connections, but so does a load balancer that has no node behind it.
const maxBroken = 10

var retryPauses = backoff.Policy{First: 250 * time.Millisecond, Max: 4 * time.Second}

// retry calls try until it succeeds, again rejects its error, or ctx ends. It returns the last error.
func retry(ctx context.Context, try func(context.Context) error, again func(error) bool) error {
	for failures := 1; ; failures++ {
		err := try(ctx)
		if err == nil || !again(err) || !backoff.Sleep(ctx, backoff.Jitter(retryPauses.Delay(failures))) {
			return err
		}
	}
}

// unserved reports whether no node has decided on a call.
func unserved(err error) bool {
	code := status.Code(err)
	return code == codes.Unavailable || code == codes.DeadlineExceeded || core.Code(client.Reason(err)) == core.CodeOverloaded
}

// mayPass reports whether a call may succeed later. That includes a quota, and the declaration of a shard that is being retired.
func mayPass(err error) bool {
	return unserved(err) || status.Code(err) == codes.ResourceExhausted || core.Code(client.Reason(err)) == core.CodeRetiring
}

// whileNodesAreThere returns the rule by which [Open] and the start of [Set.Run] retry. A wrong address or certificate must fail at once. gRPC gives
// all failures of a connection the same code, so only their texts tell them apart.
func whileNodesAreThere() func(error) bool {
	broken := 0
	return func(err error) bool {
		says := func(texts ...string) bool {
			return slices.ContainsFunc(texts, func(text string) bool { return strings.Contains(err.Error(), text) })
		}
		switch {
		case !unserved(err):
			return false
		case status.Code(err) != codes.Unavailable, says("handshake failed: context deadline exceeded", "handshake did not complete", "keepalive ping failed"):
			return true
		case says("tls: "):
			return false
		}
		broken++
		return broken <= maxBroken && says("EOF", "connection reset", "broken pipe", "read: connection timed out", "no recent network activity", "refusing new calls")
	}
}
