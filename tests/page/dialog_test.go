//go:build setup

package page_test

import (
	"testing"

	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A click must reach the dialog's button, even right after the dialog has opened.
func TestTheDialogIsReadyWhenItOpens(t *testing.T) {
	b := open(t, harness.StartDev(t))
	const (
		member = `document.querySelector('#members [data-member="node-1"]')`
		scope  = `document.querySelector('[data-scope="global-control"]')`
		dialog = `document.querySelector('#details')`
		top    = `document.querySelector('#do').getBoundingClientRect().top`
	)
	b.await("a member and a led scope", member+` && `+scope+`?.closest('tr').innerText.includes('node-')`)
	for _, tt := range []struct{ link, loaded string }{
		{member, `document.querySelector('#history li')`},
		{scope, `document.querySelector('#history li') && document.querySelector('#sentences p')`},
	} {
		// The facts are live, and can gain a row at any time.
		const position = top + ` - document.querySelector('#facts').offsetHeight`
		before := value[float64](b, tt.link+`.click(), `+position)
		b.await("the rest of the dialog", tt.loaded)
		if moved := value[float64](b, position) - before; moved < -1 || moved > 1 {
			t.Errorf("the button moved by %v pixels after a click on %s", moved, tt.link)
		}
	}

	// The browser reports the closing later, when the dialog is open again.
	address := value[string](b, `new Promise(resolve => {
		`+dialog+`.addEventListener('close', () => resolve(location.hash))
		`+dialog+`.close()
		`+member+`.click()
	})`)
	if address != "#member=node-1" {
		t.Errorf("the reopened dialog has the address %q, want #member=node-1", address)
	}
}
