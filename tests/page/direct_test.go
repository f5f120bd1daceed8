//go:build setup

package page_test

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/direct/redisdirect"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// The page stays readable with long fencing tokens, several problems, and a new process for each run of a job.
func TestThePageInDirectMode(t *testing.T) {
	server, err := storeserver.Start(t.Context(), storeserver.Options{Kind: storeserver.Redis, Dir: t.TempDir()})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Kill)
	store := "redis://" + server.Address()
	t.Setenv("OMNIRELAY_STORE", store)
	harness.Start(t, harness.Omnirelay(strings.Fields("run --ttl 1m --scope steady --name web -- sleep 3600")...))
	for _, scope := range []string{"a", "b", "c"} {
		// The timeline leaves out runs that are shorter than half a second.
		out, code := harness.Output(t, within, "omnirelay", "run", "--scope", scope, "--once-per", "1200mo", "--", "sh", "-c", "sleep 1; exit 7")
		if code != 7 {
			t.Fatalf("exit code %d: %s", code, out)
		}
	}
	page := harness.StartOfUser(t, t.TempDir(), harness.Omnirelay().Path, "mesh", "page", "--store", store)
	b := visit(t, page.Awaits("http://")[0])
	b.await("a request for the key", text("#troubles")+`.includes('open the link that omnirelay mesh page printed') && `+
		text("#state")+` === 'not live: this page needs its key' && !`+text("main")+`.includes('steady')`)
	b.picture("locked")
	b.run(`location.hash = 'key=` + keyOf(page) + `'`)
	b.await("three problems", text("#verdict")+` === 'degraded: 3 problems' && `+leader("steady")+` === 'sleep/web'`)
	b.await("a store and no node", `/^Store\s+Name\s+State\s+redis\s+healthy/.test(`+text("#node-list")+`)`)
	b.await("no word on backups", text("#backup")+` === ''`)
	b.await("one entry for all runs", text("#chart-legend")+` === 'sh (earlier)\nsleep/web'`)
	for _, scope := range []string{"d", "e", "f"} { // these arrive as events, and the others as audit records
		harness.Output(t, within, "omnirelay", "run", "--scope", scope, "--once", "k", "--", "sh", "-c", "exit 7")
	}
	b.await("six failed runs", text("#events")+`.split('run failed · exit code 7').length === 7`)
	b.await("no resignation", text("#moves")+`.includes('run failed') && !`+text("main")+`.includes('resigned')`)
	harness.Output(t, within, "omnirelay", "jobs", "done", "--scope", "g", "k")
	b.await("a job without a run", `/g\s+no run yet/.test(`+text("#job-rows")+`)`)
	b.do(chromedp.EmulateViewport(1280, 1100))
	b.picture("direct")
	for _, width := range []int64{1280, 1000, 360} {
		b.do(chromedp.EmulateViewport(width, 740))
		b.await("all jobs without scrolling", `(box => box.scrollHeight <= box.clientHeight)(document.querySelector('#jobs .scroll'))`)
		b.await("room for eight scopes", `document.querySelector('.scopes').clientHeight > 10 * 34`)
		if width == 360 {
			b.await("the whole width for the names", `(row => row.cells[0].offsetWidth + row.cells[1].offsetWidth >= row.offsetWidth - 1)(
				document.querySelector('[data-scope="steady"]').closest('tr'))`)
			continue
		}
		b.await("the whole fencing token on one line", `(cell => {
			const range = new Range()
			range.selectNodeContents(cell)
			return cell.innerText.length === 16 && range.getClientRects().length === 1 && cell.scrollWidth <= cell.clientWidth
		})(document.querySelector('[data-scope="steady"]').closest('tr').cells[4])`)
	}
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('.scopes').scrollIntoView()`))
	b.picture("direct-phone")

	c, err := redisdirect.Open(t.Context(), store, client.Options{TTL: time.Minute, Witness: client.NoWitness})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for i := range 200 {
		done := &controlpb.CompleteKeyRequest{Scope: fmt.Sprint("many/", i), Key: "k"}
		if _, err := controlpb.NewLeadershipJobKeyServiceClient(c).CompleteKey(t.Context(), done); err != nil {
			t.Fatal(err)
		}
	}
	b.do(chromedp.EmulateViewport(1280, 1100))
	b.await("an offer of more jobs", `!document.querySelector('#more-jobs').hidden`)
	harness.Output(t, within, "omnirelay", "run", "--scope", "zoo", "--once", "k", "--", "sh", "-c", "exit 7")
	b.await("a failure from the second page", `document.querySelector('#job-rows').rows[6].cells[0].innerText === 'zoo'`)
	for i := range 20 { // with those above, more than a status names
		ran, _ := c.Once(t.Context(), client.Scope{ID: fmt.Sprint("zoo/", i)}, "k", func(context.Context, client.Token) error { return errors.New("failed") })
		if !ran {
			t.Fatal("a job did not run")
		}
	}
	b.await("all failures first", `[...document.querySelector('#job-rows').rows].slice(0, 27).every(row => row.cells[2].className === 'bad')`)
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#more-jobs').click(); scrollTo(0, 0)`))
	b.await("all jobs", `document.querySelector('#job-rows').rows.length === 228`)

	if out, err := exec.Command("redis-cli", "-u", store, "config", "set", "maxmemory", "1").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b.await("a full store", text("#verdict")+`.startsWith('unavailable') && `+text("#troubles")+`.includes('memory is full')`)
	b.picture("direct-full")
}
