//go:build compat

package compat_test

import (
	"fmt"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"text/template"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/spawn"
	"github.com/omnirelay/leadership/internal/testkit/localcluster"
	"github.com/omnirelay/leadership/internal/testkit/storeserver"
	"github.com/omnirelay/leadership/tests/internal/harness"
)

// A block is code that a page of the last release's manual shows.
type block struct{ page, code string }

// manualPages returns the text of each page for users, by its path.
func manualPages(t *testing.T) map[string]string {
	t.Helper()
	pages := map[string]string{}
	for _, pattern := range []string{"README.md", "clients/*/README.md", "docs/*.md", "docs/*/*.md"} {
		names, err := fs.Glob(os.DirFS(released.dir), pattern)
		must(t, err)
		for _, name := range names {
			if !strings.HasPrefix(name, "docs/internals/") {
				pages[name] = string(readFile(t, released.dir, name))
			}
		}
	}
	return pages
}

func blocksOf(t *testing.T, language string) (all []block) {
	t.Helper()
	fenced := regexp.MustCompile("(?ms)^ *```" + language + "\n(.*?)^ *```")
	for page, text := range manualPages(t) {
		for _, match := range fenced.FindAllStringSubmatch(text, -1) {
			all = append(all, block{page, match[1]})
		}
	}
	if len(all) == 0 {
		t.Fatalf("the manual has no %s block", language)
	}
	return all
}

var linkedTest = regexp.MustCompile(`\]\(([^)#]+_test\.go)\)`)

// writeManualModule writes a module with the Go code of the last release's examples and manual. It uses the working tree
// through a workspace, so it shares its compiled packages, but cannot import the internal ones.
func writeManualModule(t *testing.T, dir string) {
	t.Helper()
	version := regexp.MustCompile(`(?m)^go .*\n`).FindString(string(readFile(t, today.dir, "go.mod")))
	writeFile(t, filepath.Join(dir, "go.mod"), "module example.com/manual\n"+version)
	writeFile(t, filepath.Join(dir, "go.work"), fmt.Sprintf("%suse .\nuse %q\n", version, today.dir))
	var files string
	add := func(name, code string) {
		files += code
		writeFile(t, filepath.Join(dir, name), code)
	}
	for _, name := range contentLines(mustRun(t, released.dir, "find", "examples", "-name", "*.go", "-not", "-name", "*_test.go")) {
		add(name, string(readFile(t, released.dir, name)))
	}
	for page, text := range manualPages(t) {
		for _, link := range linkedTest.FindAllStringSubmatch(text, -1) {
			if name := path.Join(path.Dir(page), link[1]); strings.HasPrefix(page, "docs/build/") {
				add(path.Join("linked", name), string(readFile(t, released.dir, name)))
			}
		}
	}
	blocks := blocksOf(t, "go")
	var fragments strings.Builder
	must(t, template.Must(template.New("fragments.go.tmpl").Funcs(template.FuncMap{"code": func(page, text string) (string, error) {
		i := slices.IndexFunc(blocks, func(b block) bool { return b.page == page && strings.Contains(b.code, text) })
		if i < 0 {
			return "", fmt.Errorf("%s has no Go block with %q", page, text)
		}
		return blocks[i].code, nil
	}}).ParseFiles("testdata/manual/fragments.go.tmpl")).Execute(&fragments, nil))
	add("fragments/fragments_test.go", fragments.String())
	for _, b := range blocks {
		switch {
		case strings.Contains(files, b.code): // the page quotes one of the files
		case strings.Contains(b.code, "&rest.Config{") && !strings.Contains(b.code, module): // only Kubernetes' client; see tests/kubernetes
		case strings.Contains(b.code, "package main\n"):
			add(path.Join("pages", strings.TrimSuffix(path.Base(b.page), ".md"), "main.go"), b.code)
		default:
			t.Errorf("add this block of %s to testdata/manual/fragments.go.tmpl:\n%s", b.page, b.code)
		}
	}
}

// goPrograms says how to run each program of the module, by the name of its directory.
var goPrograms = map[string]func(t *testing.T, program string){
	"core":        runToTheEnd,
	"embed":       runToTheEnd,
	"job":         runOnCluster("writing the report with fence"),
	"leader":      runOnCluster("leading with fence"),
	"sdk":         runOnCluster("leading billing/eu under fence"),
	"routing":     runOnCluster("hello from process"),
	"orders":      runOrders,
	"service":     runService,
	"demo":        runDemo,
	"coordinator": nil, // demo runs it
	"direct": func(t *testing.T, program string) {
		startProgram(t, []string{"DATABASE_URL=" + startServer(t, storeserver.Postgres).URL()}, program).awaitMatch("leading under fence")
	},
	"fencing": func(t *testing.T, program string) {
		startProgram(t, nil, program).awaitMatch("written under fence 7\nwritten under fence 8\nrefused: ")
	},
}

// TestGoProgramsOfTheManual compiles the examples and the manual's Go code of the last release, unchanged, against the working
// tree. It runs the programs and the tests among them.
func TestGoProgramsOfTheManual(t *testing.T) {
	t.Parallel()
	dir, bin := t.TempDir(), t.TempDir()
	writeManualModule(t, dir)
	goTool := func(command string, args ...string) {
		t.Helper()
		mustRun(t, dir, "nice", slices.Concat([]string{"go", command, "-trimpath", "-buildvcs=false", "-ldflags=-s"}, args)...)
	}
	goTool("build", "-o", bin, "./examples/...", "./pages/...")
	goTool("test", "-vet=off", "-count=1", "-timeout=5m", "./fragments", "./linked/...")
	programs, err := os.ReadDir(bin)
	must(t, err)
	if len(programs) != len(goPrograms) {
		t.Errorf("the manual has the programs %v, but goPrograms lists %d", programs, len(goPrograms))
	}
	for _, program := range programs {
		if try, listed := goPrograms[program.Name()]; !listed {
			t.Errorf("add %s to goPrograms", program.Name())
		} else if try != nil {
			t.Run(program.Name(), func(t *testing.T) {
				t.Parallel()
				try(t, filepath.Join(bin, program.Name()))
			})
		}
	}
}

// startProgram starts a program in an empty directory, with further environment variables.
func startProgram(t *testing.T, env []string, line ...string) *call {
	t.Helper()
	c := &cluster{t: t, dir: t.TempDir()}
	cmd := exec.Command(line[0], line[1:]...)
	cmd.Dir, cmd.Env = c.dir, slices.Concat(os.Environ(), []string{"HOME=" + c.dir, "XDG_CONFIG_HOME=", "OMNIRELAY_WITNESS=" + client.NoWitness}, env)
	return c.startCall(cmd)
}

func runToTheEnd(t *testing.T, program string) { mustRun(t, t.TempDir(), program) }

// startNode starts a cluster of one node of the working tree.
func startNode(t *testing.T) *cluster {
	t.Helper()
	c := newCluster(t, 1, localcluster.Settings{Leadership: longLeases})
	c.start(today)
	return c
}

func runOnCluster(output string) func(t *testing.T, program string) {
	return func(t *testing.T, program string) {
		startProgram(t, startNode(t).variables(), program).awaitMatch(output)
	}
}

func runOrders(t *testing.T, program string) {
	awaitOrder(t, startProgram(t, startNode(t).variables(), program).awaitLine("curl -X POST "), "^order ")
}

// awaitOrder posts to a worker until its answer matches a regular expression.
func awaitOrder(t *testing.T, url, pattern string) {
	t.Helper()
	wanted := regexp.MustCompile(pattern)
	harness.Await(t, patience, "an order is served", func() error {
		answer, err := harness.Ask(http.DefaultClient, patience, http.MethodPost, url, nil, nil)
		if err == nil && !wanted.Match(answer.Body) {
			err = fmt.Errorf("status %d: %s", answer.Status, answer.Body)
		}
		return err
	})
}

func runService(t *testing.T, program string) {
	port, err := spawn.FreePorts(1)
	must(t, err)
	const script = `"$1" cert ca service --dir tls && "$1" cert issue node a --dir tls --out a && exec "$0" -id a -peers "a=127.0.0.1:$2"`
	startProgram(t, nil, "sh", "-c", script, program, today.program(t, "omnirelay"), fmt.Sprint(port)).awaitMatch("leading with fence")
}

func runDemo(t *testing.T, program string) {
	if testing.Short() {
		t.Skip("the demo waits out leases of the default length")
	}
	must(t, os.Symlink(today.program(t, "leaderd"), filepath.Join(filepath.Dir(program), "leaderd")))
	runToTheEnd(t, program)
}

func TestShellExample(t *testing.T) {
	t.Parallel()
	c := startNode(t)
	env := []string{"NODES=" + c.Nodes[0].URL, "MEMBER=caller", "TLS=" + c.local.TLS("")}
	script := filepath.Join(released.dir, "examples/shell/lead.sh")
	startProgram(t, env, "sh", script, "billing/eu", "sh", "-c", `echo "leading $LEADERSHIP_FENCE"`).awaitFence()
}
