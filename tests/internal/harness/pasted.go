package harness

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Printed returns the first code block of a page in a language.
func Printed(t testing.TB, page, language string) string {
	t.Helper()
	return PrintedWith(t, page, language)
}

// PrintedWith is like [Printed], but returns the first block that contains all of the texts.
func PrintedWith(t testing.TB, page, language string, texts ...string) string {
	t.Helper()
	data, err := os.ReadFile(page)
	must(t, err)
	for _, rest := range strings.Split(string(data), "```"+language+"\n")[1:] {
		if code, _, closed := strings.Cut(rest, "```"); closed && containsAll(code, texts) {
			return code
		}
	}
	t.Fatalf("%s has no %s block that contains %q", page, language, texts)
	return ""
}

func containsAll(s string, texts []string) bool {
	return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(s, text) })
}

// Compile builds a program of one file, in the module of the test.
func Compile(t testing.TB, source string) (program string) {
	t.Helper()
	program = filepath.Join(t.TempDir(), "pasted")
	must(t, os.WriteFile(program+".go", []byte(source), 0o600))
	if out, err := exec.Command("go", "build", "-ldflags=-s", "-o", program, program+".go").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return program
}

// UserProgram is a program whose output is looked at while it runs.
type UserProgram struct {
	*Process
	t      testing.TB
	output string
}

// StartOfUser starts a program: see ofUser.
func StartOfUser(t testing.TB, home, program string, args ...string) *UserProgram {
	t.Helper()
	out, err := os.CreateTemp(t.TempDir(), "output")
	must(t, err)
	defer out.Close()
	cmd := ofUser(exec.Command(program, args...), home)
	cmd.Stdout, cmd.Stderr = out, out
	return &UserProgram{Process: Start(t, cmd), t: t, output: out.Name()}
}

// Awaits waits for a line of the output that has all of texts, and returns its words.
func (p *UserProgram) Awaits(texts ...string) (words []string) {
	p.t.Helper()
	Await(p.t, 20*time.Second, strings.Join(texts, " … "), func() error {
		data, err := os.ReadFile(p.output)
		if err != nil {
			return err
		}
		for line := range strings.Lines(string(data)) {
			if containsAll(line, texts) {
				words = strings.Fields(line)
				return nil
			}
		}
		return fmt.Errorf("it says\n%s", data)
	})
	return words
}

var pageLink = regexp.MustCompile(`http://(\S+)/#key=(\w+)\n`)

// PageURL returns the address in the output of omnirelay mesh page, with the key as its password, so that requests to paths below
// it are admitted. It returns "" until the link has been printed.
func PageURL(output string) string {
	if found := pageLink.FindStringSubmatch(output); found != nil {
		return "http://:" + found[2] + "@" + found[1]
	}
	return ""
}
