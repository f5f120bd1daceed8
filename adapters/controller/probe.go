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

// A leader that cannot use the API server loses a Kubernetes Lease, but would keep renewing ours. So a replica that works without a
// Lease probes the API server, at the pace of the manager's election.

var errUnusable = errors.New("cannot use the API server")

// probe returns nil if the API server accepts this replica's credentials and reaches its own storage. A server that is shutting
// down still serves, and one that forbids the path has at least authenticated the replica.
func (m *replica) probe(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, max(m.timing.renew/2, time.Second)) // as for the requests of a Lease
	defer cancel()
	server, _, err := rest.DefaultServerUrlFor(m.GetConfig())
	if err != nil {
		return err
	}
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, server.JoinPath("readyz").String()+"?exclude=shutdown", nil)
	if err != nil {
		return err
	}
	response, err := m.GetHTTPClient().Do(request)
	if err != nil {
		return fmt.Errorf("%w: %w", errUnusable, err)
	}
	defer response.Body.Close()
	_, _ = io.Copy(io.Discard, io.LimitReader(response.Body, 16<<10)) // so that the connection is reused
	if response.StatusCode == http.StatusUnauthorized || response.StatusCode >= http.StatusInternalServerError {
		return fmt.Errorf("%w: %s answers %s", errUnusable, request.URL.Redacted(), response.Status)
	}
	return nil
}

// whileUsable runs campaign until ctx ends or campaign fails. It suspends campaign while the replica cannot use the API server.
func (m *replica) whileUsable(ctx context.Context, campaign func(context.Context) error) error {
	for ctx.Err() == nil {
		usable, suspend := context.WithCancelCause(ctx)
		go func() {
			var err error
			for err == nil {
				err = m.awaitProbe(usable)
			}
			if usable.Err() == nil {
				m.log.Error(err, "releasing all shards until the API server works again; a pause of this process looks the same", "after", m.timing.renew)
			}
			suspend(err)
		}()
		err := campaign(usable)
		if suspend(nil); err != nil {
			return err
		}
		for ctx.Err() == nil && m.awaitProbe(ctx) != nil {
		}
	}
	return nil
}

// awaitProbe returns nil if a probe succeeds within RenewDeadline. It waits before the first one.
func (m *replica) awaitProbe(ctx context.Context) error {
	last := errUnusable
	_ = wait.PollUntilContextTimeout(ctx, m.timing.retry, m.timing.renew, false, func(ctx context.Context) (bool, error) {
		last = m.probe(ctx)
		return last == nil, nil
	})
	return last
}
