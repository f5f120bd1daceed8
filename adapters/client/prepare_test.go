package client

import (
	"context"
	"log/slog"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestPrepareTimeoutIsBounded(t *testing.T) {
	for _, d := range []time.Duration{-1, time.Second, core.MaxPrepareTimeout + 1} {
		o := Options{PrepareTimeout: d}
		if err := o.validate(); err == nil || !strings.Contains(err.Error(), "want 30s to 30m0s") {
			t.Errorf("%v: got %v", d, err)
		}
	}
}

func TestALatePrepareNamesTheOption(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var log strings.Builder
		c := newClient(t, "bob", []*node{newRegistry(t, "a").serve()}, func(o *Options) {
			o.Logger, o.PrepareTimeout = slog.New(slog.NewTextHandler(&log, nil)), 40*time.Second
			o.Prepare = func(ctx context.Context, _ Token) error {
				<-ctx.Done()
				return ctx.Err()
			}
		})
		began := time.Now()
		c.runner.prepare(Token{Scope: "a"})
		took := time.Since(began)
		c.Close()
		if took != 40*time.Second || !strings.Contains(log.String(), "Options.PrepareTimeout") {
			t.Errorf("Prepare ended after %v, with the log:\n%s", took, &log)
		}
	})
}
