//go:build setup

package clients_test

import (
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os/exec"
	"path"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/system/backoff"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Each program does what DO says, and prints a dot for each success.
const (
	pythonUnderLoad = `
import leadership, os, time
env = os.environ
options = {"endpoints": env["NODES"].split(), "ca": env["DIR"] + "/ca.pem", "bearer": "b", "member": "billing", "ttl": float(env["TTL"])}
def dot():
    print(".", end="", flush=True)
def work(lease):
    dot()
    while True:
        lease.check()
        time.sleep(0.05)
if env["DO"] == "run":
    leadership.run(env["SCOPE"], work, **options)
if env["DO"] == "watch":
    for event in leadership.watch(**options):
        dot()
if env["DO"] == "old":
    try:
        leadership.once(env["SCOPE"], "key", print, **options)
    except leadership.Refused as refusal:
        raise SystemExit(dot() if refusal.code == "unsupported" and "upgrade the nodes" in str(refusal) else refusal)
with leadership.lead(env["SCOPE"], **options):
    if env["DO"] == "try":
        try:
            with leadership.lead(env["SCOPE"], wait=False, process="other", **options):
                raise SystemExit("two leaders")
        except leadership.Busy:
            pass
    dot()
`
	nodeUnderLoad = `
import { once } from 'node:events'
import { Client } from './package/dist/esm/index.js'
const { NODES, DIR, TTL, DO, SCOPE } = process.env, dot = () => process.stdout.write('.')
const options = { endpoints: NODES.split(' '), ca: DIR + '/ca.pem', bearer: 'b', member: 'billing', ttl: 1000 * TTL }, client = new Client(options)
if (DO === 'run') await client.run(SCOPE, async lease => { dot(); await once(lease.signal, 'abort') })
if (DO === 'watch') for await (const event of client.watch()) dot()
if (DO === 'old') {
  const error = await client.once(SCOPE, 'key', () => {}).catch(error => error)
  if (error.code !== 'unsupported' || !error.message.includes('upgrade the nodes')) throw error
  dot()
} else await client.lead(SCOPE, async () => {
  const attempt = () => new Client({ ...options, process: 'other' }).lead(SCOPE, () => {}, { wait: false })
  if (DO !== 'try' || await attempt().catch(error => error.name) === 'Busy') dot()
})
`
)

// hindrance delays or answers a request. It returns true if the node must not get it.
type hindrance func(http.ResponseWriter, *http.Request) bool

// observed is a program whose three addresses all lead to one node, and count what it sends.
type observed struct {
	t                               *testing.T
	node                            *harness.Node
	handshakes, requests, successes atomic.Int64
	healed                          atomic.Bool
}

func (o *observed) Write(dots []byte) (int, error) {
	o.successes.Add(int64(len(dots)))
	return len(dots), nil
}

func observe(t *testing.T, cmd *exec.Cmd, do string, ttl time.Duration, hinder hindrance) *observed {
	c := harness.New(t, harness.Options{Nodes: 1, Settings: grants})
	o := &observed{t: t, node: c.Nodes[0]}
	member, err := c.Authority.IssueMember("billing")
	must(t, err)
	pair, err := c.Authority.IssueNode(o.node.ID, "127.0.0.1")
	must(t, err)
	certificate, err := tls.X509KeyPair(pair.Cert, pair.Key)
	must(t, err)
	proxy := httputil.NewSingleHostReverseProxy(&url.URL{Scheme: "https", Host: o.node.HTTP})
	proxy.Transport = &http.Transport{TLSClientConfig: c.ClientTLS(member), ForceAttemptHTTP2: true}
	proxy.ErrorLog = slog.NewLogLogger(slog.DiscardHandler, slog.LevelDebug)
	var urls []string
	for range 3 {
		front := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if o.requests.Add(1); hinder == nil || o.healed.Load() || !hinder(w, r) {
				r.Header.Del("Authorization")
				proxy.ServeHTTP(w, r)
			}
		}))
		front.TLS, front.Config.ErrorLog = &tls.Config{Certificates: []tls.Certificate{certificate}}, proxy.ErrorLog
		front.Config.ConnState = func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew {
				o.handshakes.Add(1)
			}
		}
		front.StartTLS()
		t.Cleanup(front.Close)
		urls = append(urls, front.URL)
	}
	dir := (&worker{t: t, id: "billing"}).writeCluster(c, func(address string) string { return address })
	cmd.Env = append(cmd.Env, client.ClusterVariable+"=", "NODES="+strings.Join(urls, " "), "DIR="+dir, "DO="+do, "SCOPE=billing", fmt.Sprint("TTL=", ttl.Seconds()))
	cmd.Stdout, cmd.Stderr = o, t.Output()
	harness.Start(t, cmd)
	o.await("a request", &o.requests, 1)
	return o
}

func (o *observed) await(what string, count *atomic.Int64, least int64) {
	o.t.Helper()
	harness.Await(o.t, within, what, func() error {
		if n := count.Load(); n < least {
			return fmt.Errorf("got %d, want %d; %d handshakes so far", n, least, o.handshakes.Load())
		}
		return nil
	})
}

// wantAtMost bounds what the program sends in ten seconds. A slow machine can only lower the counts.
func (o *observed) wantAtMost(handshakes, requests int64) {
	o.t.Helper()
	const period = 10 * time.Second
	began, h, r := time.Now(), o.handshakes.Load(), o.requests.Load()
	time.Sleep(period)
	h, r = o.handshakes.Load()-h, o.requests.Load()-r
	periods := time.Since(began).Seconds() / period.Seconds()
	if o.t.Logf("%d handshakes and %d requests", h, r); float64(h) > periods*float64(handshakes) || float64(r) > periods*float64(requests) {
		o.t.Errorf("want at most %d and %d", handshakes, requests)
	}
}

func (o *observed) wantRecovery() {
	o.t.Helper()
	before := o.successes.Load()
	o.healed.Store(true)
	o.node.Resume()
	o.await("a success", &o.successes, before+1)
}

func forBothPackages(t *testing.T, name string, test func(*testing.T, *exec.Cmd)) {
	t.Run(name+" in Python", func(t *testing.T) { t.Parallel(); test(t, pythonProgram(t, pythonUnderLoad)) })
	t.Run(name+" in Node.js", func(t *testing.T) { t.Parallel(); test(t, nodePackageProgram(t, nodeUnderLoad)) })
}

func refusing(status int, code, field string) hindrance {
	return func(w http.ResponseWriter, _ *http.Request) bool {
		w.Header().Set("Retry-After", "2")
		w.WriteHeader(status)
		_, _ = fmt.Fprintf(w, `{"code": %q, "field": %q}`, code, field)
		return true
	}
}

func delaying(verb string, d time.Duration) hindrance {
	return func(_ http.ResponseWriter, r *http.Request) bool {
		return path.Base(r.URL.Path) == verb && !backoff.Sleep(r.Context(), d)
	}
}

func cuttingSnapshots(w http.ResponseWriter, _ *http.Request) bool {
	_, _ = fmt.Fprint(w, `data: {"kind": "SNAPSHOT", "scope": "a", "reason": ""}`+"\n\n")
	return true
}

func TestPackagesDoNotFeedAnOverload(t *testing.T) {
	t.Parallel()
	overloaded := refusing(http.StatusServiceUnavailable, "overloaded", "")
	for name, c := range map[string]struct {
		do                   string
		hinder               hindrance
		handshakes, requests int64
	}{
		"a refused session": {"run", overloaded, 5, 8},
		"a refused lock":    {"lead", overloaded, 2, 6},
		"a refused watch":   {"watch", overloaded, 5, 8},
		"no registrar":      {"run", refusing(http.StatusServiceUnavailable, "unavailable", ""), 30, 30},
		"cut snapshots":     {"watch", cuttingSnapshots, 11, 11},
	} {
		forBothPackages(t, name, func(t *testing.T, cmd *exec.Cmd) {
			o := observe(t, cmd, c.do, 2*time.Second, c.hinder)
			o.wantAtMost(c.handshakes, c.requests)
			o.wantRecovery()
		})
	}
	forBothPackages(t, "a pause", func(t *testing.T, cmd *exec.Cmd) {
		o := observe(t, cmd, "run", 2*time.Second, nil)
		o.await("an election", &o.successes, 1)
		o.node.Pause()
		o.wantAtMost(16, 16)
		o.wantAtMost(6, 6)
		o.wantRecovery()
	})
	forBothPackages(t, "answers slower than the first timeout", func(t *testing.T, cmd *exec.Cmd) {
		o := observe(t, cmd, "run", 2*time.Second, delaying("sessions", 1500*time.Millisecond))
		o.await("an election", &o.successes, 1)
	})
}

func TestPackagesAskWhyTheyWait(t *testing.T) {
	t.Parallel()
	forBothPackages(t, "a busy scope", func(t *testing.T, cmd *exec.Cmd) {
		var lists atomic.Int64
		o := observe(t, cmd, "try", time.Minute, func(_ http.ResponseWriter, r *http.Request) bool {
			if r.Method == http.MethodGet && r.URL.Path != "/control/waiting" {
				lists.Add(1)
			}
			return false
		})
		if o.await("a busy scope", &o.successes, 1); lists.Load() > 0 {
			t.Errorf("it read %d lists", lists.Load())
		}
	})
}

func TestPackagesAskForAnUpgradeOfOldNodes(t *testing.T) {
	t.Parallel()
	for name, hinder := range map[string]hindrance{
		"an unknown path": refusing(http.StatusNotFound, "not-found", "path"),
		"an unknown field": func(w http.ResponseWriter, _ *http.Request) bool {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = fmt.Fprint(w, `{"code": "invalid", "field": "lock", "detail": "unknown field \"lock\""}`)
			return true
		},
	} {
		forBothPackages(t, name, func(t *testing.T, cmd *exec.Cmd) {
			o := observe(t, cmd, "old", time.Minute, hinder)
			o.await("the advice to upgrade", &o.successes, 1)
		})
	}
}
