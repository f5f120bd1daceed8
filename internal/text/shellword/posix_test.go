//go:build unix

package shellword

import (
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"unicode/utf8"

	"pgregory.net/rapid"

	"github.com/omnirelay/leadership/internal/testkit/shelltest"
	_ "github.com/omnirelay/leadership/internal/testkit/testseed/rapidseed"
)

func TestEveryShellReadsTheWordsThatWereQuoted(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "a"), nil, 0o600); err != nil { // for a pattern to match
		t.Fatal(err)
	}
	var lines []string
	var want [][]string
	rapid.Check(t, func(t *rapid.T) {
		words := rapid.SliceOfN(shelltest.Text(shelltest.IsPath), 1, 8).Draw(t, "words")
		line := Join(words...)
		if !utf8.ValidString(line) || strings.Contains(line, "  ") || strings.ContainsFunc(line, func(r rune) bool { return r == '`' || !strconv.IsPrint(r) }) {
			t.Fatalf("a message cannot show %q as it is", line)
		}
		lines, want = append(lines, "program "+line), append(want, words)
	})
	for _, shell := range shelltest.Shells() {
		calls, err := shelltest.Paste(shell, dir, lines, "program")
		if err != nil {
			t.Fatal(err)
		}
		for i := range lines {
			if !slices.Equal(calls[i], want[i]) {
				t.Errorf("%s reads %s as %q, want %q", shell, lines[i], calls[i], want[i])
			}
		}
	}
}

func TestCommandsAreAsPlainAsTheirWordsAllow(t *testing.T) {
	for want, words := range map[string][]string{
		`retire a/b --cluster c`:     {"retire", Name("a/b"), "--cluster", "c"},
		`retire --cluster c -- -a`:   {"retire", Name("-a"), "--cluster", "c"},
		`run --scope -- -- COMMAND`:  {"run", Last("COMMAND"), "--scope", "--"},
		`'' 'it'\''s May' '請求' '=a'`: {"", "it's May", "請求", "=a"},
		`'a'"$(printf '\140')"'b'`:   {"a`b"},
		`'a'$'\n'`:                   {"a\n"},
	} {
		if got := Join(words...); got != want {
			t.Errorf("%q: got %s, want %s", words, got, want)
		}
	}
}
