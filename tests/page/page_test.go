//go:build setup

// Package page_test opens the page of a running cluster in Chromium.
package page_test

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/cdproto/emulation"
	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/internal/monitor/health"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

var pictures = flag.String("pictures", "", "folder to write pictures of the page to")

func TestMain(m *testing.M) { harness.Main(m) }

// within is how long anything may take on a busy machine.
const within = 30 * time.Second

type browser struct {
	t   *testing.T
	ctx context.Context
}

// open shows the page of a cluster in a browser of its own.
func open(t *testing.T, dev *harness.Dev) *browser {
	t.Helper()
	return visit(t, linkOf(t, dev))
}

// keyOf returns the key that omnirelay mesh page prints.
func keyOf(page *harness.UserProgram) string {
	words := page.Awaits("#key=")
	_, key, _ := strings.Cut(words[len(words)-1], "#key=")
	return key
}

// linkOf returns the link that leaderd dev prints.
func linkOf(t *testing.T, dev *harness.Dev) string {
	t.Helper()
	harness.Await(t, within, "address of the page", func() error {
		if !address.MatchString(dev.Output()) {
			return fmt.Errorf("leaderd dev says: %s", dev.Output())
		}
		return nil
	})
	return address.FindString(dev.Output())
}

// visit shows a URL in a browser of its own.
func visit(t *testing.T, url string) *browser {
	t.Helper()
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.WindowSize(1280, 1040),
		chromedp.Flag("disable-quic", true), chromedp.Flag("disable-component-update", true))
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium does not start as root without
	}
	ctx, cancel := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(cancel)
	ctx, cancel = chromedp.NewContext(ctx)
	t.Cleanup(cancel)
	b := &browser{t, ctx}
	b.do(chromedp.Navigate(url))
	return b
}

func (b *browser) do(actions ...chromedp.Action[chromedp.Void]) {
	b.t.Helper()
	if err := chromedp.Do(b.ctx, actions...); err != nil {
		b.t.Fatal(err)
	}
}

// value is what an expression is in the page.
func value[T any](b *browser, expression string) T {
	b.t.Helper()
	v, err := chromedp.Run(b.ctx, chromedp.Evaluate[T](expression, chromedp.EvalAwaitPromise))
	if err != nil {
		b.t.Fatalf("%v: %.200s", err, expression)
	}
	return v
}

// await waits until an expression is true.
func (b *browser) await(what, expression string) {
	b.t.Helper()
	harness.Await(b.t, within, what, func() error {
		if !value[bool](b, "Boolean("+expression+")") {
			return fmt.Errorf("the page says: %.3000s", value[string](b, "document.body.innerText"))
		}
		return nil
	})
}

func (b *browser) picture(name string) {
	if *pictures == "" {
		return
	}
	png, err := chromedp.Run(b.ctx, chromedp.CaptureScreenshot())
	if err != nil {
		b.t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(*pictures, name+".png"), png, 0o644); err != nil {
		b.t.Fatal(err)
	}
}

// leader is an expression: what stands beside a scope.
func leader(scope string) string {
	return fmt.Sprintf(`document.querySelector('[data-scope="%s"]')?.closest('tr').cells[1].innerText`, scope)
}

var address = regexp.MustCompile(`http://[0-9.:]+(/#key=[\w-]+)?`)

// An operator sees who leads, moves a scope, and sees a dead leader replaced, through whichever node is left.
func TestThePageOfACluster(t *testing.T) {
	// The registrar could move the scope back before the page has shown where it went.
	t.Setenv("MESH_LEADERSHIP__REBALANCEINTERVAL", "off")
	dev := harness.StartDev(t)
	b := open(t, dev)
	b.await("all scopes led", `document.querySelector('#state').innerText === 'live' && document.querySelector('#all').innerText === '65' && document.querySelector('#vacant').innerText === '0'`)
	b.await("a verdict", text("#cluster")+` === 'dev' && `+text("#verdict")+` === 'healthy' && document.querySelector('#problems').hidden`)
	b.await("a cell for each shard, in three colours", `document.querySelectorAll('[data-shard]').length === 64 && `+shardColours+` === 3`)
	b.await("a word on backups", text("#backup")+`.trim() === 'backups: not configured'`)
	b.accessible("light")

	const scope = "global-control"
	before := strings.TrimPrefix(value[string](b, leader(scope)), "unknown; was ") // axe may have held the page up
	to := dev.Cluster.Others(dev.Cluster.Node(before))[0].ID
	b.do(chromedp.Click(chromedp.CSS(`[data-scope="`+scope+`"]`)), chromedp.WaitVisible(chromedp.CSS("#do")), chromedp.SendKeys(chromedp.CSS("#to"), to), chromedp.SendKeys(chromedp.CSS("#why"), "a new kernel"))
	transfer := "omnirelay mesh leaders transfer --scope global-control --to " + to + " --cluster " + filepath.Dir(dev.Manifest)
	if got, want := value[string](b, text("#command")), transfer+" --why 'a new kernel'"; got != want {
		t.Errorf("the command is %q, want %q", got, want)
	}
	b.accessible("dialog")
	b.do(chromedp.Click(chromedp.CSS("#do")))
	b.await(to+" leading", leader(scope)+" === '"+to+"'")
	b.await("history", `document.querySelector('#history').innerText.includes('a new kernel')`)
	b.picture("scope")
	b.do(chromedp.Click(chromedp.CSS(`[aria-label="Close"]`)))

	// From the election, by the registrar's clock on the same machine, until the row says it.
	b.do(chromedp.Evaluate[chromedp.Void](`var late = []; new MutationObserver(changes => {
		for (const { target } of changes) {
			const row = target.closest('tr')
			if (target.cellIndex === 1 && target.className !== 'bad') late.push(Date.now() - new Date(row.cells[2].title))
		}
	}).observe(document.querySelector('#body'), { childList: true, subtree: true })`))
	dev.KillNode(to)
	b.await("somebody else leading", leader(scope)+` && !`+leader(scope)+`.startsWith('nobody') && `+leader(scope)+` !== '`+to+`'`)
	b.await("the dead member shown", `document.querySelector('[data-member="`+to+`"]').closest('tr').innerText.includes('dead')`)
	b.await("live", `document.querySelector('#state').innerText === 'live'`)

	b.await("the dead node in the verdict", text("#verdict")+`.startsWith('degraded') && `+text("#troubles")+`.includes('`+to+` does not answer')`)
	b.await("the problems of omnirelay status", sameProblems(t, dev, to))
	b.await("two colours", shardColours+` === 2`)
	b.await("the failover on the timeline", `document.querySelectorAll('#chart polygon').length === 3 && document.querySelector('#chart line') !== null && `+text("#moves")+`.includes('`+to+` lost')`)

	b.await("rows that changed", `late.length > 0`)
	t.Logf("FIGURE page: from an election to the changed row, ms: %s", value[string](b, `late.sort((a, b) => a - b), late.length + " rows, median " + late[late.length >> 1] + ", longest " + late.at(-1)`))

	b.picture("page")
	dark := emulation.SetEmulatedMediaParams{Features: []*emulation.MediaFeature{{Name: "prefers-color-scheme", Value: "dark"}}}
	if _, err := chromedp.Call(b.ctx, emulation.SetEmulatedMedia, dark); err != nil {
		t.Fatal(err)
	}
	b.picture("dark")
	b.accessible("dark")
	b.do(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	if wide := value[int](b, "document.documentElement.scrollWidth"); wide > 360 {
		t.Errorf("on a phone of 360 pixels the page is %d wide", wide)
	}
	if !value[bool](b, `[...document.querySelectorAll('main section:not(#problems, [hidden])')].every(s => s.offsetTop > document.querySelector('#problems').offsetTop)`) {
		t.Error("on a phone the problems do not come first")
	}
	b.picture("phone")

	// The verdict is still there when the majority is gone.
	dev.KillNode(dev.Cluster.Others(dev.Cluster.Node(to))[0].ID)
	b.await("a lost majority", text("#verdict")+`.startsWith('unavailable') && `+text("#troubles")+`.startsWith('only 1 of 3 nodes answer')`)
	b.await("unknown figures", text("#vacant")+` === '?' && `+text("#body")+`.includes('unknown; was') && !document.querySelector('#members .good') && `+
		`!document.querySelector('#map').checkVisibility() && !`+text("#set-lines")+`.includes('open')`)
	b.picture("outage")
}

// text is an expression for the visible text of an element.
func text(selector string) string {
	return fmt.Sprintf(`document.querySelector(%q).innerText`, selector)
}

const shardColours = `new Set([...document.querySelectorAll('[data-shard]')].map(cell => cell.style.background)).size`

// sameProblems is an expression that is true if the page lists the problems that omnirelay status reports once a node
// is dead. The two use different ports, so only the text before an address is compared. Advisory troubles may follow, because
// gossip can notice the death before the lease ends.
func sameProblems(t *testing.T, dev *harness.Dev, dead string) string {
	t.Helper()
	want := []string{dead + " does not answer", "member " + dead + " is dead"}
	harness.Await(t, within, "the problems of omnirelay status", func() error {
		out, _ := harness.Omnirelay("status", "-o", "json", "--cluster", dev.Manifest).Output() // it exits with 1
		var status struct{ Troubles []health.Trouble }
		if err := json.Unmarshal(out, &status); err != nil {
			return err
		}
		var got []string
		for _, trouble := range status.Troubles {
			if what, _, _ := strings.Cut(trouble.What, " at "); !trouble.Advisory {
				got = append(got, what)
			}
		}
		if !slices.Equal(got, want) {
			return fmt.Errorf("%q, want %q", got, want)
		}
		return nil
	})
	return fmt.Sprintf(`[...document.querySelectorAll('#troubles b')].slice(0, 2).map(b => b.innerText.split(' at ')[0]).join() === %q && `+
		text("#troubles")+`.includes('warning: node-lost')`, strings.Join(want, ","))
}

// A finished job is shown with its result and is no problem. A failed job and a vacancy are, and their reasons are shown in full.
func TestJobsAndVacancies(t *testing.T) {
	dev := harness.StartDev(t)
	t.Setenv(client.ClusterVariable, dev.Manifest)
	member, err := client.New(client.Options{Process: "web-1"})
	if err != nil {
		t.Fatal(err)
	}
	defer member.Close()
	for scope, result := range map[string]error{"backup/nightly": nil, "report/weekly": errors.New("<b>disk full</b>")} {
		if ran, err := member.Once(t.Context(), client.Scope{ID: scope}, "k", func(context.Context, client.Token) error { return result }); !ran || !errors.Is(err, result) {
			t.Fatalf("%s: ran %t, %v", scope, ran, err)
		}
	}
	b := open(t, dev)
	b.await("the failed job first", `/^report\/weekly\s.* ago\s+failed: <b>disk full<\/b>\s+[\d.]+ s\s+member-1\/web-1\s+✗\s+backup\/nightly\s.* ago\s+succeeded\s+[\d.]+ s\s+member-1\/web-1\s+✓/.test(`+text("#job-rows")+`)`)
	b.await("the failure in the verdict", text("#troubles")+`.includes('job report/weekly failed')`)
	if out, err := harness.Omnirelay("mesh", "jobs", "done", "--scope", "report/weekly", "k").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	for _, result := range []error{errors.New("no route"), nil} {
		_, _ = member.OncePer(t.Context(), client.Scope{ID: "backup/nightly"}, 876000*time.Hour, func(context.Context, client.Token) error { return result })
	}
	b.await("the recent results, and the next period", `/✓✗✓\s+in \d+ d/.test(`+text("#job-rows")+`)`)
	b.await("an idle scope", leader("backup/nightly")+`?.startsWith('idle') && `+text("#verdict")+` === 'healthy' && `+text("#vacant")+` === '0'`)

	if out, err := harness.Omnirelay("mesh", "peers", "cordon", "member-1", "--force").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	go func() { _ = member.Run(t.Context(), []client.Scope{{ID: "billing/eu"}}, waitForEnd) }() // until Close
	b.await("the vacancy", leader("billing/eu")+`?.startsWith('nobody: member-1/web-1 is cordoned') && `+text("#troubles")+`.includes('billing/eu has no leader: candidate member-1/web-1 is cordoned')`)
	b.accessible("jobs")
	b.picture("jobs")
	b.do(chromedp.EmulateViewport(360, 740, chromedp.EmulateMobile))
	b.await("the whole reason on a phone", `(cell => cell.colSpan === 1 && cell.scrollWidth <= cell.clientWidth && cell.scrollHeight <= cell.clientHeight + 1)(document.querySelector('[data-scope="billing/eu"]').closest('tr').cells[1])`)
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#jobs').scrollIntoView()`))
	b.picture("jobs-phone")
}

func waitForEnd(ctx context.Context, _ client.Token) error {
	<-ctx.Done()
	return nil
}

// Only the rows in sight are drawn, however many scopes there are; each can be found and reached.
func TestManyScopes(t *testing.T) {
	const many = 10_000
	dev := harness.StartDev(t)
	for at := 0; at < many; at += 1000 {
		args := []string{"mesh", "scopes", "declare", "--cluster", dev.Manifest}
		for i := at; i < at+1000; i++ {
			args = append(args, fmt.Sprintf("many/%05d", i))
		}
		if out, err := harness.Omnirelay(args...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %.1000s", err, out)
		}
	}
	b := open(t, dev)
	b.await("all scopes", fmt.Sprintf(`document.querySelector('#all').innerText === '%d'`, many+65))
	if drawn := value[int](b, `document.querySelector('#body').rows.length`); drawn > 100 {
		t.Errorf("%d rows are drawn", drawn)
	}
	t.Logf("FIGURE page: scrolling through %d scopes, ms from frame to frame: %s", many, value[string](b, `new Promise(done => {
		const frames = []
		let before
		const next = now => {
			if (before) frames.push(now - before)
			before = now
			document.querySelector('#rows').scrollTop += 500
			if (frames.length < 300) return requestAnimationFrame(next)
			frames.sort((a, b) => a - b)
			done("median " + frames[150].toFixed(1) + ", p99 " + frames[297].toFixed(1) + ", longest " + frames[299].toFixed(1))
		}
		requestAnimationFrame(next)
	})`))
	b.do(chromedp.Evaluate[chromedp.Void](`document.querySelector('#rows').scrollTop = 1e9`))
	b.await("the last scope", `document.querySelector('[data-scope="shard/mesh.demo/63"]') !== null`)
	b.do(chromedp.SendKeys(chromedp.CSS("#search"), "many/04711"))
	b.await("one found", `document.querySelector('#body').innerText.trim().startsWith('many/04711')`)
	b.do(chromedp.Click(chromedp.CSS(`[value=vacant]`)))
	b.await("why it is vacant", `document.querySelector('#body').innerText.includes('nobody: no candidates')`)
}

// accessible has axe look for what keeps people out.
func (b *browser) accessible(state string) {
	b.t.Helper()
	axe, err := os.ReadFile("../../.tools/axe.min.js")
	if err != nil {
		b.t.Fatalf("%v; ci/tools axe gets it", err)
	}
	b.do(chromedp.Evaluate[chromedp.Void](string(axe)))
	found := value[[]string](b, `axe.run().then(r => r.violations.flatMap(v => v.nodes.map(n => v.id + ': ' + n.html + ' ' + n.failureSummary)))`)
	if len(found) > 0 {
		b.t.Errorf("%s: axe found\n%s", state, strings.Join(found, "\n"))
	}
}
