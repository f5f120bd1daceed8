//go:build setup

package page_test

import (
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// The page's own polls of the verdict measure the time.
func TestThePageSparesASlowNode(t *testing.T) {
	b := open(t, harness.StartDev(t, "--nodes", "1"))
	b.await("a live page", text("#state")+` === 'live' && `+text("#all")+` === '65'`)
	value[bool](b, `{
		const realFetch = fetch, RealSource = EventSource
		window.seen = { verdicts: 0, streams: 0, held: [], holds: true }
		window.EventSource = class extends RealSource { constructor(url) { super(url); seen.streams++ } }
		window.fetch = (path, options) => {
			if (path === 'verdict.json' && seen.held.length) seen.verdicts++
			if (path === 'control/peers' && seen.holds) return new Promise(resolve => seen.held.push(resolve))
			if (path === 'control/peers') seen.waited ??= performance.now() - seen.refused
			return realFetch(path, options)
		}
		true
	}`)
	b.await("three rounds", `seen.verdicts >= 3`)
	if n := value[int](b, `seen.held.length`); n != 1 {
		t.Errorf("%d polls overlap", n)
	}
	value[bool](b, `seen.refused = performance.now()
		for (const answer of seen.held) answer(Response.json({ code: 'overloaded', detail: 'busy' }, { status: 503, headers: { 'Retry-After': '3' } }))
		seen.holds = false`)
	b.await("a live page again", `seen.waited && `+text("#state")+` === 'live'`)
	if waited := value[float64](b, `seen.waited`); waited < 3000 {
		t.Errorf("it asked again after %.0f ms", waited)
	}
	if value[bool](b, `seen.streams > 0 && performance.now() < 60_000`) { // a stream that is quiet for a minute is replaced
		t.Error("a refused poll has replaced the stream")
	}
}
