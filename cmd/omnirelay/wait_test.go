package main

import (
	"context"
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"testing"
	"time"

	"google.golang.org/genproto/googleapis/rpc/errdetails"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// watchForAMinute polls a node that answers each time, and returns the number of looks.
func watchForAMinute(t *testing.T, look func(context.Context) error) (looks int) {
	a := &asker{options: options{timeout: answerTimeout}}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	err := a.again(ctx, pollEvery, pollEvery, func(ctx context.Context) error {
		defer func() { looks, a.heard = looks+1, time.Now() }()
		return look(ctx)
	}, t.Logf)
	if ctx.Err() == nil {
		t.Errorf("the watch ended: %v", err)
	}
	return looks
}

func TestAWatchOutlastsAnOverloadAndBacksOff(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		refusal := wire.Refusal{Code: codes.ResourceExhausted, Reason: "overloaded"}
		if looks := watchForAMinute(t, func(context.Context) error { return refusal.Status().Err() }); looks > 65 {
			t.Errorf("%d looks", looks)
		}
	})
}

func TestAWatchCompletesAListThatArrivesSlowly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		complete := 0
		looks := watchForAMinute(t, func(ctx context.Context) error {
			if !backoff.Sleep(ctx, 2*perNode) {
				return status.FromContextError(ctx.Err()).Err()
			}
			complete++
			return errPending
		})
		if complete < looks-2 || looks > 9 {
			t.Errorf("%d of %d lists were completed", complete, looks)
		}
	})
}

func TestARefusalOverHTTPKeepsItsRetryAfter(t *testing.T) {
	node := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusServiceUnavailable)
		_, _ = io.WriteString(w, `{"code": "overloaded"}`)
	}))
	defer node.Close()
	conn := newHTTPConn(node.URL, func() *tls.Config { return node.Client().Transport.(*http.Transport).TLSClientConfig })
	defer func() { _ = conn.Close() }()
	_, err := controlpb.NewLeadershipRegistryServiceClient(conn).ListScopes(t.Context(), &controlpb.ListScopesRequest{})
	for _, detail := range status.Convert(err).Details() {
		if info, is := detail.(*errdetails.RetryInfo); is && info.GetRetryDelay().AsDuration() == 7*time.Second {
			return
		}
	}
	t.Errorf("got %v", status.Convert(err).Details())
}
