//go:build setup

package page_test

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// Two processes with one certificate have their own rows and colours, and an operator can address each of them.
func TestProcessesOnThePage(t *testing.T) {
	t.Setenv("MESH_LEADERSHIP__REBALANCEINTERVAL", "off")
	dev := harness.StartDev(t)
	t.Setenv(client.ClusterVariable, dev.Manifest)
	b := open(t, dev)
	const scope = "shard/orders/1"
	row := func(name string) string {
		return `document.querySelector('#members [data-member="member-1/` + name + `"]')?.closest('tr').innerText`
	}
	for _, name := range []string{"web-1", "web-2"} {
		c, err := client.New(client.Options{Process: name, Labels: map[string]string{"zone": "of-" + name}, TTL: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		go func() { _ = c.Run(t.Context(), []client.Scope{{ID: "shard/orders/0"}, {ID: scope}}, waitForEnd) }() // until Close
		b.await(name+" alive", row(name)+`?.includes('alive') && /\s2$/.test(`+row("web-1")+`.trim())`)
	}

	b.do(chromedp.Click(chromedp.CSS(`[data-shard="`+scope+`"]`)), chromedp.WaitVisible(chromedp.CSS("#do")))
	b.await("the other candidate in the explanation", text("#sentences")+`.includes('web-2')`)
	b.do(chromedp.SendKeys(chromedp.CSS("#to"), "web-2"), chromedp.SendKeys(chromedp.CSS("#why"), "<b>bold</b>"), chromedp.Click(chromedp.CSS("#do")))
	b.await("the move", text("#facts")+`.includes('Leader\nmember-1/web-2\n')`)
	b.await("a colour for each process", shardColours+` === 5`)
	b.await("the operator's reason as text", text("#history")+`.includes('<b>bold</b>') && !document.querySelector('#details b')`)
	out, err := harness.Omnirelay("mesh", "leaders", "explain", "--scope", scope).Output()
	if err != nil {
		t.Fatal(err)
	}
	sentences := strings.Split(strings.TrimSpace(string(out)), "\n")
	b.await("the text of explain", text("#sentences")+`.includes(`+strconv.Quote(sentences[1])+`)`)
	b.accessible("explanation")
	b.picture("explanation")
	b.do(chromedp.Click(chromedp.CSS(`[aria-label="Close"]`)))

	b.do(chromedp.Click(chromedp.CSS(`#members [data-member="member-1/web-2"]`)), chromedp.WaitVisible(chromedp.CSS("#do")), chromedp.Click(chromedp.CSS("#do")))
	b.await("one process drained", row("web-2")+`.includes('drained') && /alive\s+2$/.test(`+row("web-1")+`.trim())`)
	b.do(chromedp.Click(chromedp.CSS(`[aria-label="Close"]`)))

	if out, err := harness.Omnirelay("mesh", "zones", "drain", "of-web-2").CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b.await("the drained zone", text("#troubles")+`.includes('zone of-web-2 is drained') && `+text("#verdict")+` === 'healthy'`)
	b.picture("processes")
}
