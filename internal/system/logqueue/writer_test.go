package logqueue

import (
	"fmt"
	"strings"
	"testing"
)

func TestAWriterKeepsOrderAndItsOwnCopyWhileTheOutputIsBlocked(t *testing.T) {
	out := &output{open: make(chan struct{})}
	w := NewWriter(out)
	for _, text := range []string{"first", strings.Repeat("x", maxBytes), "second"} {
		if _, err := fmt.Fprintln(w, text); err != nil { // fmt reuses its buffer
			t.Fatal(err)
		}
	}
	close(out.open)
	w.Flush(t.Context())
	text := out.text.String()
	if !strings.HasPrefix(text, "first\n") || !strings.Contains(text, "\nsecond\n") || !strings.Contains(text, "lines=1\n") {
		t.Errorf("the output is %.200q", text)
	}
}
