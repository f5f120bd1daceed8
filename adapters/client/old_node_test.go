package client

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/member/routefeed"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestACallThatANodeLacksSaysToUpgradeTheNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		r := newRegistry(t, "led", "job")
		r.outdated = true
		n := r.serve()
		next(t, "a leader", stand(t, newClient(t, "other", []*node{n}), "led").begun)
		c := newClient(t, "m", []*node{n})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		failures := map[string]error{"a try": c.Run(ctx, []Scope{{ID: "led", NoWait: true}}, nil)}
		_, failures["a list"] = c.Processes(ctx, "")
		_, failures["a job"] = c.Once(ctx, Scope{ID: "job"}, "key", nil)
		for _, err := range c.Events(ctx, Watch{Routes: &routefeed.Reader{}}) {
			failures["a stream"] = err
		}
		for _, call := range []string{"a try", "a list", "a job", "a stream"} {
			if err := failures[call]; !errors.Is(err, ErrUnsupported) || !strings.Contains(err.Error(), "upgrade the nodes") {
				t.Errorf("%s got %v, want ErrUnsupported", call, err)
			}
		}
	})
}
