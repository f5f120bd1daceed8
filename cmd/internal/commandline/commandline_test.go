package commandline

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/omnirelay/leadership/internal/text/shellword"
)

func TestLinesCallProgramsAsThisOneWasCalled(t *testing.T) {
	for self, want := range map[string]string{
		"leaderd":               "omnirelay mesh --cluster 'a b'",
		"bin/leaderd":           "bin/omnirelay mesh --cluster 'a b'",
		"/with space/leaderd":   "'/with space/omnirelay' mesh --cluster 'a b'",
		"/t/go-build1/exe/main": "go run ./cmd/omnirelay mesh --cluster 'a b'",
	} {
		if got := shellword.Sibling(filepath.FromSlash(self), "omnirelay", []string{"mesh", "--cluster", "a b"}); got != filepath.FromSlash(want) {
			t.Errorf("%s: %s, want %s", self, got, want)
		}
	}
}

// A shell reads back what was quoted.
func TestQuote(t *testing.T) {
	words := []string{"plain/a-b.c_d:1,2=3@x", "", "a b", `it's`, `$HOME "x" \ ;`, "~", "*", "ü"}
	shell, err := exec.LookPath("sh")
	if err != nil {
		t.Skip("no shell here")
	}
	out, err := exec.Command(shell, "-c", "printf '%s\n' "+Quote(words...)).Output()
	want := ""
	for _, word := range words {
		want += word + "\n"
	}
	if err != nil || string(out) != want {
		t.Errorf("%q, %v; want %q", out, err, want)
	}
}
