package ci_test

import (
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// testScripts are the scripts whose calls of go test count. They are run here, with recordingGo in place of go.
var testScripts = []string{"ci/test-stores", "ci/compat", "ci/examples"}

// recordingGo answers queries, writes the directory and the arguments of each go test to a file, and does nothing else.
const recordingGo = `#!/usr/bin/env bash
case " $* " in
  " list "* | " env "*) exec "$REAL_GO" "$@" ;;
  " test "* | " -C "*" test "*) printf '%s\n' "$(pwd -P)" "$@" >"$(mktemp "$RECORDS/XXXXXX")" ;;
esac
`

// stepsOf returns the steps of .ci/run or ci/full, and the commands of each.
func stepsOf(t *testing.T, script string) (names []string, commands map[string][]string) {
	t.Helper()
	commands = map[string][]string{}
	for line := range strings.Lines(shell(t, script+" --list")) {
		name, command, _ := strings.Cut(line, " ")
		names, commands[name] = append(names, name), append(commands[name], strings.TrimSpace(command))
	}
	return slices.Compact(names), commands
}

// commandsOf returns the commands of all steps of .ci/run or ci/full.
func commandsOf(t *testing.T, script string) (all []string) {
	t.Helper()
	names, commands := stepsOf(t, script)
	for _, name := range names {
		all = append(all, commands[name]...)
	}
	return all
}

func TestAStepOverItsBudgetIsMarkedAndPasses(t *testing.T) {
	const script = `source ci/steps.bash; step a true; step b true; budget a=-1 b=1000; run_steps`
	const want = `summary\na +ok +\d+ s, CPU \d+ s of -1 s, OVER BUDGET\nb +ok +\d+ s, CPU \d+ s of 1000 s\n.*exit code 0`
	if got := shell(t, script); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("the steps print:\n%s\nwant %s", got, want)
	}
}

func TestASignalStopsTheRunningStep(t *testing.T) {
	const script = `source ci/steps.bash; step a "kill -TERM $$; sleep 60; echo ran-a"; step b "echo ran-b"; run_steps`
	got := shell(t, "bash -c '"+script+"' 2>&1 || echo exit $?")
	if strings.Contains(got, "\nran-") || !strings.HasSuffix(got, "exit 130\n") {
		t.Errorf("the steps print:\n%s\nwant exit code 130 before any step has finished", got)
	}
}

func TestStepsReportEveryFailure(t *testing.T) {
	const script = `source ci/steps.bash; step a "exit 3" "echo ran-a"; step b "echo ran-b"; run_steps "$@"`
	for arguments, want := range map[string]string{
		"":    `(?s)FAILED with exit code 3.*\nran-a\n== a: \d+ s.*\nran-b\n.*steps: script a\n.*exit 3\n$`,
		"b":   `(?s)^-- b.*\nran-b\n== b: \d+ s.*exit 0\n$`,
		"b c": `^script: unknown step 'c'.* a b\nexit 64\n$`,
	} {
		got := shell(t, "set +e; bash -euo pipefail -c '"+script+"' script "+arguments+" 2>&1; echo exit $?")
		if !regexp.MustCompile(want).MatchString(got) {
			t.Errorf("the steps %q print:\n%s\nwant %s", arguments, got, want)
		}
	}
}

// Each end of the named pipe waits for the other, so the steps b and d end only if they run at the same time.
func TestLanesRunSideBySide(t *testing.T) {
	const script = `source ci/steps.bash; step a "mkfifo $PIPE"
		lane; step b "timeout 300 cat $PIPE" "exit 3"; step c true
		lane 19; step d "nice | timeout 300 tee $PIPE"; run_steps`
	const want = `(?s)-- b: timeout[^\n]*\n19\n.*== summary\na +ok +\d+ s.*\nb +FAILED +\d+ s.*\nc +ok .*\nd +ok .*steps: script b\n.*exit 3\n$`
	got := shell(t, "set +e; bash -euo pipefail -c '"+script+"' script 2>&1; echo exit $?", "PIPE="+filepath.Join(t.TempDir(), "pipe"))
	if !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("the steps print:\n%s\nwant %s", got, want)
	}
}

func TestOnlyAProgramWithTheSameBuildIDIsNotLinkedAgain(t *testing.T) {
	dir := t.TempDir()
	got := shell(t, `printf '#!/bin/sh\necho "$4" >"$2"' >$DIR/link; chmod +x $DIR/link
		for id in a a b a; do ci/toolexec $DIR/link -o $DIR/out -buildid=$id/x $((++call)); cat $DIR/out; done`,
		"DIR="+dir, "XDG_CACHE_HOME="+dir, "TOOLEXEC_IMPORTPATH=p.test", "call=0")
	if want := "1\n1\n3\n1\n"; got != want {
		t.Errorf("the programs come from the calls %q, want %q", got, want)
	}
}

// goTestsOf returns the calls of go test that the steps make.
func goTestsOf(t *testing.T, steps ...string) (runs []goTest) {
	t.Helper()
	for _, step := range steps {
		commands := step
		if flags, ok := strings.CutPrefix(step, "go run ./tests/swarm/replay"); ok && (flags == "" || flags == " -short") {
			commands = "go test -run '^TestSwarm$' ./tests/swarm" + flags // it runs the same seeds of every world
		}
		if target, ok := strings.CutPrefix(step, "make "); ok {
			commands = shell(t, "make --dry-run --no-print-directory "+target, "MAKEFLAGS=")
		}
		for command := range strings.Lines(strings.ReplaceAll(commands, "\\\n", " ")) {
			program, _, _ := strings.Cut(strings.TrimSpace(command), " ")
			if regexp.MustCompile(`^(set -o pipefail; )?(\w+=\S* )*go (-C \S+ )?test `).MatchString(command) || slices.Contains(testScripts, program) {
				for _, run := range record(t, command) {
					run.step = step
					runs = append(runs, run)
				}
			}
		}
	}
	return runs
}

// record runs a command without building or testing anything, and returns its calls of go test.
func record(t *testing.T, command string) (runs []goTest) {
	t.Helper()
	realGo, err := exec.LookPath("go")
	noError(t, err)
	root := strings.TrimSpace(shell(t, "pwd -P"))
	stubs, records := t.TempDir(), t.TempDir()
	noError(t, os.WriteFile(filepath.Join(stubs, "go"), []byte(recordingGo), 0o700))
	noError(t, os.WriteFile(filepath.Join(stubs, "functions"), []byte("ci/tools() { :; }; ci/clients-python() { :; }; ci/clients-node() { :; }"), 0o600))
	shell(t, command, "REAL_GO="+realGo, "RECORDS="+records, "PATH="+stubs+":"+os.Getenv("PATH"), "BASH_ENV="+stubs+"/functions")
	files, err := os.ReadDir(records)
	noError(t, err)
	for _, file := range files {
		text, err := os.ReadFile(filepath.Join(records, file.Name()))
		noError(t, err)
		words := strings.Split(strings.TrimSpace(string(text)), "\n")
		dir, err := filepath.Rel(root, words[0])
		noError(t, err)
		runs = append(runs, parseGoTest(t, dir, words[1:]))
	}
	return runs
}

// shell runs a command in the root of the repository and returns its output.
func shell(t *testing.T, command string, env ...string) string {
	t.Helper()
	var stderr strings.Builder
	cmd := exec.Command("bash", "-euc", command)
	cmd.Dir, cmd.Env, cmd.Stderr = "..", append(os.Environ(), env...), &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, &stderr)
	}
	return string(out)
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// goTest is one call of go test.
type goTest struct {
	step         string
	module       string   // the directory of its go.mod, relative to the root
	patterns     []string // directories relative to the root, which may end in "..."
	tags         []string
	only, except *regexp.Regexp // -run and -skip
	race, short  bool
}

// parseGoTest reads the arguments of the go command, which was called in dir.
func parseGoTest(t *testing.T, dir string, args []string) (run goTest) {
	t.Helper()
	if args[0] == "-C" {
		dir, args = path.Join(dir, args[1]), args[2:]
	}
	flags := flag.NewFlagSet("go test", flag.ContinueOnError)
	tags, only, except := flags.String("tags", "", ""), flags.String("run", "", ""), flags.String("skip", "^$", "")
	flags.BoolVar(&run.race, "race", false, "")
	flags.BoolVar(&run.short, "short", false, "")
	flags.Bool("v", false, "")
	flags.Bool("json", false, "")
	for _, name := range []string{"count", "cpu", "p", "parallel", "timeout", "toolexec", "seeds", "registry", "vet"} {
		flags.String(name, "", "selects no test")
	}
	for args = args[1:]; len(args) > 0; args = flags.Args()[1:] {
		noError(t, flags.Parse(args))
		if flags.NArg() == 0 {
			break
		}
		run.patterns = append(run.patterns, path.Join(dir, strings.TrimPrefix(flags.Arg(0), module)))
	}
	run.module, run.only, run.except = moduleOf(dir), regexp.MustCompile(*only), regexp.MustCompile(*except)
	if *tags != "" {
		run.tags = strings.Split(*tags, ",")
	}
	if run.race {
		run.tags = append(run.tags, "race")
	}
	return run
}

func (g goTest) String() string {
	return fmt.Sprintf("%s (tags %v, short %v)", g.step, g.tags, g.short)
}

func (g goTest) builds(file testFile) bool {
	dir := path.Dir(file.path)
	selected := slices.ContainsFunc(g.patterns, func(pattern string) bool {
		prefix, tree := strings.CutSuffix(pattern, "...")
		return dir == pattern || tree && strings.HasPrefix(dir+"/", prefix)
	})
	return selected && file.module == g.module && file.matches(g.tags...)
}

func (g goTest) runs(file testFile, test testFunc) bool {
	return g.only.MatchString(test.name) && !g.except.MatchString(test.name) && !(g.short && test.long) && g.builds(file)
}
