//go:build setup

package page_test

import (
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/adapters/storeserver"
	"github.com/omnirelay/leadership/tests/cluster/harness"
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
	b.await("three problems", text("#verdict")+` === 'degraded: 3 problems' && `+leader("steady")+` === 'sleep/web'`)
	b.await("a store and no node", `/^Store\s+Name\s+State\s+redis\s+healthy/.test(`+text("#node-list")+`)`)
	b.await("one entry for all runs", text("#chart-legend")+` === 'sh (earlier)\nsleep/web'`)
	b.picture("direct")
	for _, width := range []int64{1280, 1000, 360} {
		b.do(chromedp.EmulateViewport(width, 740))
		b.await("room for eight scopes", `document.querySelector('.scopes').clientHeight > 10 * 34`)
		b.await("the whole fencing token on one line", `(cell => {
			const range = new Range()
			range.selectNodeContents(cell)
			return cell.innerText.length === 16 && range.getClientRects().length === 1 && cell.scrollWidth <= cell.clientWidth
		})(document.querySelector('[data-scope="steady"]').closest('tr').cells[4])`)
	}
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('.scopes').scrollIntoView()`))
	b.picture("direct-phone")
}
