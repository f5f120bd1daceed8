//go:build setup

package page_test

import (
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/cdproto/page"
	"github.com/chromedp/cdproto/target"
	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// throttling holds the page's timers back for as long as its tab is hidden. Chromium does that for a minute at a time, but not
// reliably in a tab that a test controls.
const throttling = `{
	const held = new Set()
	for (const name of ['setTimeout', 'setInterval']) {
		const real = window[name]
		window[name] = (f, ms) => real(() => document.hidden ? held.add(f) : f(), ms)
	}
	document.addEventListener('visibilitychange', () => { for (const f of held) if (held.delete(f)) f() })
}`

const (
	live = `document.querySelector('#state').innerText === 'live'`
	// allCurrent is true if no view in sight is labelled as loading, stale or unknown.
	allCurrent = live + ` && ![...document.querySelectorAll('.freshness')].some(label => label.checkVisibility() && label.innerText)`
)

// labelled is an expression that is true if the label of a view begins with a text.
func labelled(view, state string) string {
	return text(view+" .freshness") + fmt.Sprintf(`.startsWith(%q)`, state)
}

func omnirelay(t *testing.T, args ...string) {
	t.Helper()
	if out, err := harness.Omnirelay(args...).CombinedOutput(); err != nil {
		t.Fatalf("%v: %.1000s", err, out)
	}
}

// network returns a proxy to put between a browser and a server.
func network(t *testing.T, server string) *faultproxy.Proxy {
	t.Helper()
	proxy, err := faultproxy.New(strings.TrimPrefix(server, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(proxy.Close)
	return proxy
}

// hide opens another tab in front of the page.
func (b *browser) hide() {
	b.t.Helper()
	if _, err := chromedp.Call(b.ctx, target.CreateTarget, target.CreateTargetParams{URL: "about:blank"}); err != nil {
		b.t.Fatal(err)
	}
	b.await("a hidden tab", `document.hidden`)
}

func (b *browser) show() {
	b.t.Helper()
	if _, err := chromedp.Call(b.ctx, page.BringToFront, cdp.Empty{}); err != nil {
		b.t.Fatal(err)
	}
	b.await("a visible tab", `!document.hidden`)
}

// No view claims to know what it cannot know in an outage, and each recovers without the operator's help.
func TestThePageThroughOutages(t *testing.T) {
	c := harness.New(t, harness.Options{})
	server := harness.StartOfUser(t, t.TempDir(), harness.Omnirelay().Path, "mesh", "page", "--cluster", c.ManifestPath())
	link := network(t, server.Awaits("http://")[0])
	b := visit(t, "about:blank")
	if _, err := chromedp.Call(b.ctx, page.AddScriptToEvaluateOnNewDocument, page.AddScriptToEvaluateOnNewDocumentParams{Source: throttling}); err != nil {
		t.Fatal(err)
	}
	b.do(chromedp.Navigate("http://" + link.Address() + "/#key=" + keyOf(server)))
	b.await("a healthy cluster", allCurrent+` && document.title.startsWith('healthy')`)

	b.hide()
	c.Nodes[0].Kill()
	c.Nodes[1].Kill()
	b.await("the outage in the title of the hidden tab", `document.title.startsWith('unavailable')`)
	b.show()

	b.run(`location.hash = 'scope=global-control'`)
	b.do(chromedp.Reload())
	b.await("an unknown scope", `document.querySelector('#details').open && /^Status\s+unknown$/.test(`+text("#facts")+`) && `+
		text("#none")+`.startsWith('The scopes are unknown') && `+labelled("#past", "unknown: no node is ready")+` && `+labelled("#process-list", "unknown"))
	b.accessible("outage")
	b.picture("unknown-dialog")
	c.Nodes[0].Start()
	c.Nodes[1].Start()
	b.await("the open dialog recovered", allCurrent+` && `+text("#history")+`.includes('elected') && `+
		text("#facts")+`.startsWith('Leader') && document.querySelector('#sentences p') && !document.querySelector('#act').hidden`)
	b.await("the outage on the timeline", `document.querySelector('#chart rect')?.width.baseVal.value > 0 && `+
		text("#chart-legend")+`.includes('unknown: no node was ready')`)

	b.run(`document.querySelector('#whole-history').click()`)
	b.await("a search", text("#audit-records")+`.includes('elected')`)
	for _, n := range c.Nodes {
		n.Kill()
	}
	b.do(chromedp.Click(chromedp.CSS("#audit-filter button")))
	b.await("old events and a failed search", labelled("#event-list", "stale")+` && `+text("#audit-state")+` === 'no node is responding'`)

	// The browser learns nothing until the nodes have been back for a while.
	link.Refuse(true)
	link.Cut()
	b.await("the page's server blamed", text("#state")+` === "not live: this page's server does not answer" && `+
		text("#troubles")+`.includes('omnirelay mesh page') && !/no (ready )?node/.test(`+text("main")+`)`)
	b.picture("server-down")
	for _, n := range c.Nodes {
		n.Start()
	}
	c.AwaitSettled(harness.StartWithin)
	omnirelay(t, "mesh", "scopes", "declare", "made/meanwhile", "--cluster", c.ManifestPath())
	link.Refuse(false)
	b.await("the missed events and the search", allCurrent+` && `+text("#events")+`.includes('scope declared · made/meanwhile') && `+
		text("#audit-records")+`.includes('elected')`)
	b.run(`document.querySelector('#audit').close(); document.querySelector('#details').close()`)
	b.await("both outages ended", `document.querySelectorAll('#chart rect').length >= 2 && !document.querySelector('#chart').textContent.includes('to now')`)
	b.accessible("after outages")
	b.picture("after-outages")
}

// silenced loses what is written once its stream is marked as cut off.
type silenced struct {
	http.ResponseWriter
	cutOff func() bool
}

func (s silenced) Write(data []byte) (int, error) {
	if s.cutOff() {
		return len(data), nil
	}
	return s.ResponseWriter.Write(data)
}

func (s silenced) Unwrap() http.ResponseWriter { return s.ResponseWriter }

// In a partition, connections stay open and carry nothing.
func TestThePageInAPartition(t *testing.T) {
	dev := harness.StartDev(t, "--nodes", "1")
	origin := &url.URL{Scheme: "http", Host: hostOf(t, dev)}
	proxy := &httputil.ReverseProxy{Rewrite: func(r *httputil.ProxyRequest) { r.SetURL(origin) }, ErrorLog: log.New(io.Discard, "", 0)}
	var streams, cutOff atomic.Int64 // streams up to the number cutOff are silent
	var noTrail atomic.Bool
	front := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.URL.Path == "/control/events/leadership":
			n := streams.Add(1)
			proxy.ServeHTTP(silenced{w, func() bool { return n <= cutOff.Load() }}, r)
		case r.URL.Path == "/control/audit" && noTrail.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			proxy.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(front.Close)
	link := network(t, front.URL)
	b := visit(t, "http://"+link.Address())
	b.await("all scopes led", allCurrent+` && `+text("#all")+` === '65' && `+text("#vacant")+` === '0'`)
	b.run(`window.states = []
		new MutationObserver(() => states.push(` + text("#state") + `)).observe(document.querySelector('#state'), { childList: true })`)

	// Only the stream's node is cut off, so the polls go on.
	cutOff.Store(streams.Load())
	omnirelay(t, "mesh", "scopes", "declare", "behind/partition", "--cluster", dev.Manifest)
	early := value[bool](b, `performance.now() < 30_000`) // a stream that is quiet for a minute is replaced anyway
	b.await("a new stream", allCurrent+` && `+leader("behind/partition")+` && `+text("#events")+`.includes('behind/partition')`)
	if early && !value[bool](b, `states.some(state => state.startsWith('not live'))`) {
		t.Errorf("the header said only %q", value[[]string](b, `states`))
	}

	// The page doubts its data before any request has timed out.
	b.run(`states = []`)
	link.Hold(true)
	b.await("doubt", `states.includes('not live: waiting for an answer') && `+text("#scopes .freshness"))
	b.picture("stale")
	b.await("no verdict", `document.title.startsWith('unknown') && `+text("#all")+` === '?' && `+labelled("#event-list", "stale"))
	b.expect("the page's server blamed", text("#troubles")+`.startsWith("this page's server does not answer")`)

	noTrail.Store(true)
	link.Cut()
	link.Hold(false)
	b.await("a marked gap", live+` && `+text("#events")+`.includes('Events may be missing here') && `+labelled("#event-list", "stale"))
	b.picture("gap")
	noTrail.Store(false)
	b.await("no gap", allCurrent+` && !document.querySelector('#events .gap')`)
}
