package webproxy

import (
	"context"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

func TestAFirewallThatDropsPacketsDelaysOnlyTheFirstCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var open atomic.Bool
		var attempts atomic.Int32
		d := &direct{probes: map[string]*probe{}, Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			if attempts.Add(1); !open.Load() {
				<-ctx.Done()
				return nil, ctx.Err()
			}
			conn, _ := net.Pipe()
			return conn, nil
		}}}
		callForAMinute := func() (reached bool) {
			for range 600 {
				reached = d.reaches(t.Context(), "worker:1")
				time.Sleep(100 * time.Millisecond)
			}
			return reached
		}
		began := time.Now()
		if reached := callForAMinute(); reached || time.Since(began) != time.Minute+headStart || attempts.Load() > 15 {
			t.Errorf("reached is %t after %v and %d attempts", reached, time.Since(began), attempts.Load())
		}
		if open.Store(true); !callForAMinute() {
			t.Error("the proxy is still used after the firewall has opened")
		}
		if open.Store(false); !callForAMinute() {
			t.Error("the calls to a dead process go to the proxy")
		}
	})
}
