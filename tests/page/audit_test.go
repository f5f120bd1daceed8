//go:build setup

package page_test

import (
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// An operator pages through the audit trail and searches it.
func TestSearchingTheAuditTrail(t *testing.T) {
	dev := harness.StartDev(t)
	const why = "<b>a new kernel</b>"
	if out, err := harness.Omnirelay("mesh", "scopes", "declare", "pay/run", "--why", why, "--cluster", dev.Manifest).CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b := open(t, dev)
	b.await("all scopes led", `document.querySelector('#all').innerText === '66' && document.querySelector('#vacant').innerText === '1'`)
	const records, state = `document.querySelector('#audit-records')`, `document.querySelector('#audit-state').innerText`
	search := chromedp.Click(chromedp.CSS("#audit-filter button"))

	b.do(chromedp.Click(chromedp.CSS("#open-audit")))
	b.await("the newest records", records+`.children.length === 100 && `+state+`.includes('keeps records 1 to')`)
	b.accessible("audit trail")
	b.picture("audit")
	b.do(chromedp.Click(chromedp.CSS("#audit-older")))
	b.await("older records", records+`.children.length > 100`)

	b.do(chromedp.SendKeys(chromedp.CSS("#audit [name=scope]"), "pay/run"), search)
	b.await("one scope", records+`.children.length === 1 && `+records+`.innerText.includes('`+why+`')`)
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#audit [name=until]').value = '2001-01-01T00:00'`), search)
	b.await("no match", state+`.startsWith('No records match')`)
	b.do(chromedp.SendKeys(chromedp.CSS("#audit [name=memberId]"), "a b"), search)
	b.await("the refusal", state+`.includes('"a b"')`)
}
