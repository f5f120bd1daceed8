package webproxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// way is what lies at the server's address, or at the proxy's.
type way struct {
	after  time.Duration // how long a connection takes
	health int           // the status of the probe; 0: connections are refused; or hangsUp or webPage
}

const (
	hangsUp = -1
	webPage = -2 // answers 200 with HTML
)

var (
	works   = way{health: http.StatusOK}
	refuses = way{}
	silent  = way{after: time.Hour}
)

func TestAToolTriesDirectlyFirst(t *testing.T) {
	for name, c := range map[string]struct {
		direct, proxy way
		want          string // who answers, or the error
		within        time.Duration
		proxyUnused   bool
	}{
		"both work":                         {works, works, "node", 0, true},
		"a far node and a dead proxy":       {way{time.Second, http.StatusOK}, refuses, "node", time.Second, false},
		"a far node and a proxy that hangs": {way{time.Second, http.StatusOK}, silent, "node", time.Second, false},
		"a far node that the proxy misses":  {way{time.Second, http.StatusOK}, way{health: http.StatusBadGateway}, "node", time.Second, false},
		"a firewall that refuses":           {refuses, works, "proxy", 0, false},
		"a firewall that drops packets":     {silent, works, "proxy", headStart, false},
		"a firewall that accepts first":     {way{health: hangsUp}, works, "proxy", 0, false},
		"a gateway that admits the proxy":   {way{health: http.StatusForbidden}, works, "proxy", 0, false},
		"a gateway that wants a credential": {way{health: http.StatusUnauthorized}, way{health: http.StatusUnauthorized}, "proxy", 0, false},
		"that gateway behind a firewall":    {silent, way{health: http.StatusUnauthorized}, "proxy", headStart, false},
		"a firewall with its own page":      {way{health: webPage}, works, "proxy", 0, false},
		"a gateway and a dead proxy":        {way{health: http.StatusUnauthorized}, refuses, "node", 0, false},
		"nothing works":                     {refuses, refuses, "directly: node refuses; through the web proxy: proxyconnect tcp: proxy refuses", 0, false},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				var posts, proxyDials atomic.Int32
				web := &http.Client{Transport: ToServer(&http.Transport{
					Proxy: http.ProxyURL(&url.URL{Scheme: "http", Host: "proxy:80"}),
					DialContext: func(ctx context.Context, _, address string) (net.Conn, error) {
						if address == "proxy:80" {
							proxyDials.Add(1)
							return c.proxy.dial(ctx, "proxy", &posts)
						}
						return c.direct.dial(ctx, "node", &posts)
					},
				}, "http://node/healthz")}
				defer web.CloseIdleConnections()
				defer synctest.Wait() // until the losing probe has ended
				began, answers := time.Now(), int32(0)
				for range 3 {
					got, err := post(t.Context(), web)
					if err == nil {
						answers++
					} else {
						got = errors.Unwrap(err).Error()
					}
					if got != c.want {
						t.Errorf("got %q, want %q", got, c.want)
					}
				}
				if took := time.Since(began); took > c.within || posts.Load() != answers || c.proxyUnused && proxyDials.Load() > 0 {
					t.Errorf("%d requests arrived for %d answers in %v, with %d connections to the proxy", posts.Load(), answers, took, proxyDials.Load())
				}
			})
		})
	}
}

func post(ctx context.Context, web *http.Client) (string, error) {
	request, _ := http.NewRequestWithContext(ctx, http.MethodPost, "http://node/change", strings.NewReader("{}"))
	response, err := web.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	return string(text), err
}

// dial returns a connection on which each POST is counted, and answered with name.
func (w way) dial(ctx context.Context, name string, posts *atomic.Int32) (net.Conn, error) {
	if !backoff.Sleep(ctx, w.after) || w.health == 0 {
		return nil, errors.New(name + " refuses")
	}
	near, far := net.Pipe()
	go func() {
		defer func() { _ = far.Close() }()
		for in := bufio.NewReader(far); w.health != hangsUp; {
			r, err := http.ReadRequest(in)
			if err != nil {
				return
			}
			_, _ = io.Copy(io.Discard, r.Body)
			status, format := w.health, "application/json"
			if status == webPage {
				status, format = http.StatusOK, "text/html"
			}
			if r.Method == http.MethodPost {
				status = http.StatusOK
				posts.Add(1)
			}
			_, _ = fmt.Fprintf(far, "HTTP/1.1 %d X\r\nContent-Type: %s\r\nContent-Length: %d\r\n\r\n%s", status, format, len(name), name)
		}
	}()
	return near, nil
}
