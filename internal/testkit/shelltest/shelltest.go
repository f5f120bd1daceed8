// Package shelltest pastes commands into real shells, and generates the texts that make this hard.
package shelltest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strings"

	"pgregory.net/rapid"
)

// recorder prints the arguments of a call. Each ends with a NUL, and so does the call, after a byte that marks it.
const recorder = `for word in "$@"; do printf '+%s\000' "$word"; done; printf '.\000'`

// prologues make a shell expand the history, as it does at a prompt.
var prologues = map[string]string{"bash": "set -o history -o histexpand"}

// Shells returns sh, and bash and zsh if they are installed.
func Shells() []string {
	found := []string{"sh"}
	for _, name := range []string{"bash", "zsh"} {
		if _, err := exec.LookPath(name); err == nil {
			found = append(found, name)
		}
	}
	return found
}

// Paste runs lines in one shell in a directory, and returns the arguments of each. A line must call one of the programs
// once. They are replaced by functions, and the shell finds no others.
func Paste(shell, dir string, lines []string, programs ...string) (calls [][]string, _ error) {
	script := []string{"PATH=" + dir}
	for _, program := range programs {
		script = append(script, program+"() { "+recorder+"; }")
	}
	var complaints bytes.Buffer
	cmd := exec.Command(shell)
	cmd.Dir, cmd.Env, cmd.Stderr = dir, []string{"HOME=" + dir, "HISTFILE=" + os.DevNull, "LC_ALL=C.UTF-8"}, &complaints
	cmd.Stdin = strings.NewReader(strings.Join(append(append(script, prologues[shell]), lines...), "\n") + "\n")
	out, err := cmd.Output()
	var words []string
	for field := range strings.SplitSeq(string(out), "\x00") {
		if word, ok := strings.CutPrefix(field, "+"); ok {
			words = append(words, word)
		} else if field == "." {
			calls, words = append(calls, words), nil
		}
	}
	if err == nil && len(calls) != len(lines) {
		err = errors.New("a line has made no call, or several")
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w: %s\nin %s", shell, err, &complaints, strings.Join(lines, "\n"))
	}
	return calls, nil
}

// fragments mean something to a shell, a browser, a parser of flags or the masking of secrets.
var fragments = []string{
	"-", "--", "-h", "--help", "--scope", "--store", "-p1", ".", "..", "a", "0", "help", "mysql", "password", "token=a", "s3://a:b@c",
	"1d", "24h", "2027-01-01T00:00:00Z", " ", "  ", "'", `"`, "`", "`a`", `\`, `\\`, `\u3000`, "$a", "$(a)", "!", "!!", "!a", "^", "*", "?", "[a]", "{a,b}",
	",", "/", "~", "=", "=sh", "%", "%s", "#", ";", "&", "|", "<", "(", "請求", "e\u0301", "\u3000", "\u00a0", "\u200d", "\u2028", "\ufeff", "\ufffd", "\U000e0041",
	"\t", "\n", "\r", "\x01", "\x1b[2J", "\x7f", "\xff", "\u202e",
}

// Text generates texts that admits accepts. It drops each part that would make it refuse the text.
func Text(admits func(string) bool) *rapid.Generator[string] {
	var fitting []string
	for _, f := range fragments {
		if admits(f) || admits("a"+f+"a") {
			fitting = append(fitting, f)
		}
	}
	part := rapid.OneOf(rapid.SampledFrom(fitting), rapid.SampledFrom(fitting), rapid.StringN(1, 2, -1))
	return rapid.Custom(func(t *rapid.T) (text string) {
		for _, p := range rapid.SliceOfN(part, 1, 6).Draw(t, "parts") {
			if admits(text+p) || admits(text+p+"a") {
				text += p
			}
		}
		if !admits(text) {
			text += "a"
		}
		return text
	}).Filter(admits)
}

// IsPath reports whether a text can be an argument that every shell can quote: it has no NUL, and no newline at its end.
func IsPath(text string) bool {
	return text != "" && !strings.Contains(text, "\x00") && !strings.HasSuffix(text, "\n")
}
