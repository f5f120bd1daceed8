package witness

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const (
	// reportWithin bounds a report. After it, the lease applies.
	reportWithin = 10 * time.Second
	// nextNodeAfter is how long a node may take before the next one is asked as well.
	nextNodeAfter = 25 * time.Millisecond
)

var askAgain = backoff.Policy{First: 20 * time.Millisecond, Max: time.Second}

// Cluster says where to report. A witness needs no certificate of its own.
type Cluster struct {
	Endpoints []string // gRPC addresses of nodes, or the URL of a store in direct mode
	CA        string   // PEM file of the authorities that sign the nodes' certificates
	// KeepConnection makes a private witness run a [Standby]. Nodes leave it unset, to keep their idle memory low.
	KeepConnection bool
	// Dir is where the relative paths in a store's URL start.
	Dir string `json:",omitempty"`
}

// StoreReporter connects to the registry in direct mode that a URL names, and returns a function that reveals one key to it.
type StoreReporter func(ctx context.Context, url string) func(context.Context, Key) error

func (c Cluster) isStore() bool {
	return len(c.Endpoints) == 1 && (strings.Contains(c.Endpoints[0], "://") || strings.Contains(c.Endpoints[0], "=")) // a URL, or libpq's keywords
}

// Report reveals a key to the cluster, and returns the sessions that ended. It gives up when no node can be reached.
func (c Cluster) Report(ctx context.Context, key Key) ([]uint64, error) {
	return firstAnswer(ctx, c.calls(key))
}

type answer struct {
	sessions []uint64
	err      error
}

// call reports a key to one node.
type call func(context.Context) answer

// calls returns a call over a new connection for each node, in random order.
func (c Cluster) calls(key Key) (calls []call) {
	for _, i := range rand.Perm(len(c.Endpoints)) {
		calls = append(calls, func(ctx context.Context) answer {
			channel, err := c.connect(c.Endpoints[i])
			if err != nil {
				return answer{err: fmt.Errorf("%s: %w", c.Endpoints[i], err)}
			}
			defer channel.Close()
			return reportOver(ctx, channel, c.Endpoints[i], key)
		})
	}
	return calls
}

func (c Cluster) connect(endpoint string) (*transport.Channel, error) {
	config, err := transport.TrustOnly(c.CA, "")
	if err != nil {
		return nil, err
	}
	return transport.NewChannel(transport.ChannelOptions{Address: endpoint, TLS: config.Clone, Prefer: transport.OnlyHTTP2})
}

// firstAnswer starts the next call whenever one fails or is slow, and returns the first success.
func firstAnswer(ctx context.Context, calls []call) ([]uint64, error) {
	if len(calls) == 0 {
		return nil, errors.New("no node address is known")
	}
	var asking sync.WaitGroup
	defer asking.Wait()
	ctx, cancel := context.WithTimeout(ctx, reportWithin)
	defer cancel()
	answers := make(chan answer, len(calls))
	var failures []error
	for asked := 0; len(failures) < len(calls); {
		var slow <-chan time.Time
		if asked < len(calls) {
			next := calls[asked]
			asking.Go(func() { answers <- next(ctx) })
			asked, slow = asked+1, time.After(nextNodeAfter)
		}
		select {
		case a := <-answers:
			if a.err == nil {
				return a.sessions, nil
			}
			failures = append(failures, a.err)
		case <-slow:
		}
	}
	return nil, errors.Join(failures...)
}

// reportOver repeats the call for as long as the node answers that it cannot serve yet.
func reportOver(ctx context.Context, channel *transport.Channel, endpoint string, key Key) answer {
	for attempt := 1; ; attempt++ {
		response, err := controlpb.NewLeadershipWitnessServiceClient(channel).ReportExit(ctx, &controlpb.ReportExitRequest{Key: string(key)})
		if err == nil {
			return answer{sessions: response.GetSessions()}
		}
		if !temporary(status.Convert(err)) || !backoff.Sleep(ctx, backoff.Jitter(askAgain.Delay(attempt))) {
			return answer{err: fmt.Errorf("%s: %w", endpoint, err)}
		}
	}
}

// temporary reports whether a node refused for now. A connection error has no details.
func temporary(s *status.Status) bool {
	return s.Code() == codes.ResourceExhausted || s.Code() == codes.Unavailable && len(s.Details()) > 0
}
