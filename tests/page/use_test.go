//go:build setup

package page_test

import (
	"context"
	"fmt"
	"log/slog"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

func hostOf(t *testing.T, dev *harness.Dev) string {
	t.Helper()
	link, err := url.Parse(linkOf(t, dev))
	if err != nil {
		t.Fatal(err)
	}
	return link.Host
}

// expect reports an error unless an expression is true now.
func (b *browser) expect(what, expression string) {
	b.t.Helper()
	if !value[bool](b, "Boolean("+expression+")") {
		b.t.Errorf("want %s; the page says: %.2000s", what, value[string](b, "document.body.innerText"))
	}
}

// run evaluates a script for its effects.
func (b *browser) run(script string) {
	b.t.Helper()
	b.do(chromedp.Evaluate[chromedp.Void](script))
}

// click sends the nth click of a series to the middle of an element.
func (b *browser) click(selector string, nth int) {
	b.t.Helper()
	at := value[[]float64](b, fmt.Sprintf(`(r => [r.x + r.width / 2, r.y + r.height / 2])(document.querySelector(%q).getBoundingClientRect())`, selector))
	b.do(chromedp.MouseClickXY(at[0], at[1], chromedp.ClickCount(nth)))
}

func process(t *testing.T, name string) *client.Client {
	t.Helper()
	c, err := client.New(client.Options{Process: name, TTL: time.Minute, Logger: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// The dialog follows the address, needs the key for changes, does what was asked once, and says what has happened.
func TestOperatingThroughTheDialog(t *testing.T) {
	dev := harness.StartDev(t, "--nodes", "1")
	t.Setenv(client.ClusterVariable, dev.Manifest)
	old, busy := process(t, "old"), process(t, "busy")
	go func() { _ = old.Run(t.Context(), []client.Scope{{ID: "pay/run"}}, waitForEnd) }() // until Close
	b := visit(t, "http://"+hostOf(t, dev))
	b.await("a leader", leader("pay/run")+` === 'member-1/old'`)
	const isOpen = `document.querySelector('#details').open`
	shows := func(subject string) string { return isOpen + ` && ` + text("#subject") + ` === '` + subject + `'` }
	answer, send := text("#answer"), func() { b.click("#do", 1) }

	b.run(`location.hash = 'scope=no/such'`)
	b.await("a scope that does not exist", shows("no/such")+` && `+text("#facts")+`.includes('does not exist')`)
	b.run(`history.back()`)
	b.await("Back", `!`+isOpen)
	b.run(`document.querySelector('[data-scope="pay/run"]').click(); history.back()`)
	b.await("Back after a click", `!`+isOpen)
	b.run(`history.forward()`)
	b.await("Forward", shows("pay/run")+` && !document.querySelector('#act').hidden`)

	const asksForKey = `document.querySelector('#no-key').checkVisibility()`
	b.expect("a request for the key before any click", asksForKey+` && document.querySelector('#do').ariaDisabled === 'true'`)
	b.accessible("no key")
	b.picture("no-key")
	b.run(`location.hash = 'key=earlier&scope=pay/run'`)
	b.await("a key", `!`+asksForKey+` && document.querySelector('#do').ariaDisabled === 'false'`)
	b.do(chromedp.SendKeys(chromedp.CSS("#to"), "old"))
	send()
	b.await("a request for the current key", answer+`.includes('open the link')`)
	b.run(fmt.Sprintf(`location.href = %q`, linkOf(t, dev)+"&scope=pay/run"))
	b.await("no key in the address", `location.hash === '#scope=pay%2Frun'`)
	b.do(chromedp.Reload())
	b.await("the form", shows("pay/run")+` && `+allCurrent+` && !document.querySelector('#act').hidden`)
	b.do(chromedp.SendKeys(chromedp.CSS("#to"), "old"))
	b.run(`document.querySelector('#why').value = 'é'.repeat(200)`)
	send()
	b.await("the refused field", answer+`.startsWith('Reason: 400 bytes long')`)
	b.run(`document.querySelector('#why').value = ''`)
	send()
	b.await("no handover", answer+` === 'old already leads this scope, and keeps it.'`)

	var many []client.Scope
	for i := range 60 {
		many = append(many, client.Scope{ID: fmt.Sprint("busy/", i)})
	}
	go func() { _ = busy.Run(t.Context(), many, waitForEnd) }() // until Close
	b.await("60 newer records of the member", `/\s60$/.test(document.querySelector('[data-member="member-1/busy"]')?.closest('tr').innerText)`)
	b.run(`location.hash = 'member=member-1/old'`)
	b.await("the history of one process", text("#history")+`.includes('elected · pay/run') && !`+text("#history")+`.includes('busy')`)
	b.do(chromedp.Click(chromedp.CSS("#whole-history")))
	b.await("its whole history", text("#audit-records")+`.includes('pay/run') && !`+text("#audit-records")+`.includes('busy')`)
	b.run(`document.querySelector('#audit [name=memberId]').value = ''; document.querySelector('#audit [name=scope]').value = 'busy/*'`)
	b.do(chromedp.Click(chromedp.CSS("#audit-filter button")))
	b.await("a pattern", text("#audit-records")+`.includes('busy/') && !`+text("#audit-records")+`.includes('pay/run')`)
	b.do(chromedp.Click(chromedp.CSS(`[aria-label="Close the audit trail"]`)))

	b.run(`{
		const realFetch = fetch
		window.posts = []
		window.fetch = (path, options) => { if (options.method === 'POST') posts.push(path.split('/').at(-1)); return realFetch(path, options) }
	}`)
	const drained = `document.querySelector('#undo').ariaDisabled === 'false'`
	b.click("#do", 2) // the first click has opened the dialog
	b.expect("no request", `posts.length === 0`)
	send()
	b.await("a drain", drained)
	b.click("#do", 2)
	send()
	b.do(chromedp.KeyEvent(kb.Enter))
	b.expect("one drain", `posts.join() === 'cordon'`)
	b.expect("a label that says what the command does", text("#act")+`.includes('Command to uncordon: omnirelay mesh peers uncordon')`)
	b.accessible("drained")
	b.picture("drained")
	b.click("#undo", 1)
	b.await("its end", answer+` === 'Uncordoned.' && !(`+drained+`)`)

	namesake := process(t, "member-1")
	go func() { _ = namesake.Run(t.Context(), []client.Scope{{ID: "pay/other"}}, waitForEnd) }() // until Close
	b.run(`location.hash = 'member=member-1/member-1'`)
	b.await("a command for the process that has its member's name", text("#command")+`.startsWith('omnirelay mesh peers drain member-1/member-1')`)
}

// A refresh disturbs neither the keyboard nor a selection, and every name can be read and reached.
func TestReadingThePage(t *testing.T) {
	dev := harness.StartDev(t, "--nodes", "1")
	t.Setenv(client.ClusterVariable, dev.Manifest)
	const names = 120
	long := func(i int) string {
		return fmt.Sprintf("tenants/%s/%03d/%s", strings.Repeat("europe-west-", 4), i, strings.Repeat("x", 1+i%4*20))
	}
	declare := []string{"mesh", "scopes", "declare"}
	for i := range names {
		declare = append(declare, long(i))
	}
	omnirelay(t, declare...)
	worker := process(t, "worker")
	job := func(scope, key string, result error) {
		if ran, _ := worker.Once(t.Context(), client.Scope{ID: scope}, key, func(context.Context, client.Token) error { return result }); !ran {
			t.Fatalf("%s did not run", scope)
		}
	}
	job("job/a", "1", nil)
	job("job/b", "1", nil)
	b := open(t, dev)
	b.await("two jobs", allCurrent+` && document.querySelector('[data-job="job/b"]') && `+text("#events")+`.includes('run succeeded')`)

	b.run(`document.querySelector('[data-job="job/b"]').focus()
		getSelection().selectAllChildren([...document.querySelectorAll('#events li')].find(line => line.innerText.includes('elected')))
		window.selected = getSelection().toString()`)
	job("job/b", "2", context.DeadlineExceeded)
	b.await("the failed job first", text("#job-rows")+`.startsWith('job/b') && `+text("#events")+`.includes('run failed')`)
	b.expect("the same focus", `document.activeElement.dataset.job === 'job/b'`)
	b.expect("the same selection", `selected.includes('elected') && getSelection().toString() === selected`)

	b.run(`document.querySelector('#search').focus()`)
	b.do(chromedp.KeyEvent(kb.Tab), chromedp.KeyEvent(kb.ArrowDown))
	const focusInSight = `(({ top, bottom }) => top >= document.querySelector('#table th').getBoundingClientRect().bottom - 1 &&
		bottom <= document.querySelector('#rows').getBoundingClientRect().bottom + 1)(document.activeElement.getBoundingClientRect())`
	b.expect("the first row", `document.activeElement.dataset.scope === 'global-control'`)
	b.do(chromedp.KeyEvent(kb.End))
	for i := names - 1; i > names-25; i-- {
		b.expect(long(i)+" in sight", `document.activeElement.dataset.scope === '`+long(i)+`' && `+focusInSight)
		b.do(chromedp.KeyEvent(kb.ArrowUp))
	}
	b.picture("long-names")
	b.do(chromedp.KeyEvent(kb.Tab))
	b.expect("one stop for the table", `!document.querySelector('#rows').contains(document.activeElement)`)
	b.do(chromedp.SendKeys(chromedp.CSS("#search"), "tenants"))
	b.expect("results from their start", `document.querySelector('#rows').scrollTop === 0`)
	b.do(chromedp.SendKeys(chromedp.CSS("#search"), "/*"))
	b.expect("all scopes of a pattern", fmt.Sprintf(`document.querySelector('#table').ariaRowCount === '%d'`, names+1))

	for _, width := range []int64{1280, 360} {
		b.do(chromedp.EmulateViewport(width, 740))
		// Each step scrolls by one screen, and notes the rows in sight whose names are not cut short.
		seen := value[int](b, `(async () => {
			const box = document.querySelector('#rows'), seen = new Set()
			const drawn = () => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done)))
			box.scrollTop = 0
			for (let before = -1; await drawn(), box.scrollTop !== before; box.scrollTop += box.clientHeight - 34) {
				before = box.scrollTop
				const { top, bottom } = box.getBoundingClientRect()
				for (const name of box.querySelectorAll('[data-scope]')) {
					const at = name.getBoundingClientRect(), whole = [name, name.parentNode].every(e => e.scrollWidth <= e.clientWidth)
					if (whole && at.bottom > top + 34 && at.top < bottom) seen.add(name.innerText)
				}
			}
			return seen.size
		})()`)
		if seen != names {
			t.Errorf("at a width of %d, scrolling shows %d of %d names in full", width, seen, names)
		}
	}
	b.run(`document.querySelector('#scopes').scrollIntoView()`)
	b.picture("long-names-phone")
}

// The state is "degraded" for a warning and for a critical trouble alike.
func TestACriticalTroubleLooksWorseThanAWarning(t *testing.T) {
	b := open(t, harness.StartDev(t, "--nodes", "1"))
	b.run(`{
		const realFetch = fetch
		window.fetch = async (path, options) => {
			const answer = await realFetch(path, options)
			if (path !== 'verdict.json' || !window.troubles) return answer
			return Response.json({ ...await answer.json(), state: 'degraded', known: true, troubles })
		}
		window.troubles = [{ what: 'node-2 does not answer', todo: 'read its log', code: 'node-lost', severity: 'warning' }]
	}`)
	const looks = `[getComputedStyle(document.querySelector('#verdict')).backgroundColor, getComputedStyle(document.querySelector('#problems')).color, document.title]`
	b.await("a warning", text("#verdict")+` === 'degraded: 1 problem'`)
	warning := value[[]string](b, looks)
	b.run(`troubles.push({ what: 'pay/run may have two leaders', todo: 'stop one', code: 'split-brain', severity: 'critical' })`)
	b.await("a critical trouble", text("#verdict")+` === 'degraded: 2 problems, 1 critical'`)
	for i, critical := range value[[]string](b, looks) {
		if critical == warning[i] {
			t.Errorf("both have %q", critical)
		}
	}
	b.accessible("critical")
	b.picture("critical")
}
