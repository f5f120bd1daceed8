package controller

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/rest"
)

// A leader that cannot reach the API server loses a Kubernetes Lease, but would keep renewing ours. So each replica probes the API
// server, at the pace of controller-runtime's default election.
const (
	probeEvery  = 2 * time.Second
	resignAfter = 10 * time.Second
)

var errUnreachable = errors.New("the API server does not answer")

// whileReachable runs campaign until ctx ends or campaign fails. It suspends campaign while the API server does not answer.
func (m *replica) whileReachable(ctx context.Context, campaign func(context.Context) error) error {
	server, _, err := rest.DefaultServerUrlFor(m.GetConfig())
	if err != nil {
		return err
	}
	probe := func(ctx context.Context) bool {
		return answers(ctx, m.GetHTTPClient(), server.JoinPath("version").String())
	}
	for ctx.Err() == nil {
		reachable, suspend := context.WithCancelCause(ctx)
		go func() {
			for eventually(reachable, probe, resignAfter) {
			}
			if reachable.Err() == nil {
				m.log.Error(errUnreachable, "releasing all scopes until it answers again; a pause of this process looks the same", "after", resignAfter)
			}
			suspend(fmt.Errorf("%w at %s", errUnreachable, server.Redacted()))
		}()
		err := campaign(reachable)
		if suspend(nil); err != nil {
			return err
		}
		for ctx.Err() == nil && !eventually(ctx, probe, resignAfter) {
		}
	}
	return nil
}

// eventually reports whether a probe succeeds in time. It waits before the first one.
func eventually(ctx context.Context, probe func(context.Context) bool, within time.Duration) bool {
	return wait.PollUntilContextTimeout(ctx, probeEvery, within, false, func(ctx context.Context) (bool, error) { return probe(ctx), nil }) == nil
}

// answers reports whether the API server itself answers, if only with a refusal. A proxy in front of it reports its failure with
// a status of 500 or more.
func answers(ctx context.Context, c *http.Client, url string) bool {
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return false
	}
	response, err := c.Do(request)
	if err != nil {
		return false
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 4096)) // so that the connection is reused
	return response.StatusCode < http.StatusInternalServerError
}
