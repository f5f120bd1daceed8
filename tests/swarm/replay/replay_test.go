package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

var errExit = errors.New("exit status 1")

func wantText(t *testing.T, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Errorf("got %q, want %q in it", got, want)
	}
}

func runnerOf(play func(trial) (string, error)) *runner {
	return &runner{options: options{parallel: 1}, repeatable: true, out: &strings.Builder{},
		play: func(_ context.Context, t trial, _ bool) (string, error) { return play(t) }}
}

func TestAFailurePrintsItsCommand(t *testing.T) {
	r := runnerOf(func(t trial) (string, error) { return "history\n", map[uint64]error{7: errExit}[t.seed] })
	if r.checkSeeds(t.Context(), []trial{{"mixed", 7, "b"}, {"mixed", 8, "b"}}) {
		t.Error("the check passes")
	}
	wantText(t, r.out, "history\nagain: go run ./tests/swarm/replay -bug b -seeds 7 mixed\n1 of 2 seeds pass\n")
}

func TestDifferentHistoriesFailOnlyOnTheChangedRuntime(t *testing.T) {
	for _, repeatable := range []bool{true, false} {
		runs := 0
		r := runnerOf(func(t trial) (string, error) { runs++; return strings.Repeat("line\n", runs*int(t.seed)), nil })
		r.twice, r.repeatable = true, repeatable
		if ok := r.checkSeeds(t.Context(), []trial{{"mixed", 1, ""}, {"mixed", 0, ""}}); ok == repeatable {
			t.Errorf("with repeatable = %t, the check returns %t", repeatable, ok)
		}
		wantText(t, r.out, "mixed 1 does not repeat: line 2 differs\n- (the end)\n+ line\n")
		wantText(t, r.out, "1 of 2 seeds repeat")
	}
}

func TestABugIsCaughtOnlyByItsRule(t *testing.T) {
	const broken = "broken rule: fencing tokens rise\n"
	for _, c := range []struct {
		failures map[trial]string
		caught   bool
		want     string
	}{
		{map[trial]string{{"mixed", 3, "b"}: broken}, true, "b: caught in mixed 3\n"},
		{map[trial]string{{"mixed", 3 + furtherSeeds, "b"}: broken}, true, "name that seed"},
		{map[trial]string{{"mixed", 4 + furtherSeeds, "b"}: broken}, false, "NOT CAUGHT"},
		{map[trial]string{{"mixed", 3, "b"}: "broken rule: another\n"}, false, "another:1"},
		{map[trial]string{{"mixed", 3, "b"}: "panic\n"}, false, "a crash or another error:1"},
		{map[trial]string{{"mixed", 3, "b"}: broken, {"mixed", 3, ""}: broken}, false, "also fails without the bug"},
	} {
		r := runnerOf(func(t trial) (string, error) {
			if output, fails := c.failures[t]; fails {
				return output, errExit
			}
			return "", nil
		})
		if caught := r.checkBugs(t.Context(), []bug{{trial: trial{"mixed", 3, "b"}, rule: "fencing"}}); caught != c.caught {
			t.Errorf("with the failures %v, the check returns %t", c.failures, caught)
		}
		wantText(t, r.out, c.want)
	}
}

func TestEveryBugSaysWhatCatchesIt(t *testing.T) {
	if bugs, err := readBugs("../bugs"); err != nil || len(bugs) == 0 {
		t.Errorf("read %d bugs: %v", len(bugs), err)
	}
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "b.plant"), []byte("A bug.\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := readBugs(dir)
	wantText(t, err, "does not say what catches it")
}

func TestBadArgumentsAreRefused(t *testing.T) {
	_, err := inWorlds([]trial{{"mixed", 0, ""}, {"mixed", 1, ""}, {"rush", 0, ""}}, "mix")
	wantText(t, err, `unknown world "mix"; use any of: mixed rush`)
	_, err = named(nil, "b")
	wantText(t, err, `unknown bug "b"`)
	wantText(t, options{}.check(), "invalid -p 0")
	wantText(t, options{parallel: 1, bugs: true, seeds: "1"}.check(), "-bugs takes no flag")
}

func TestEditsOfOneFileAddUp(t *testing.T) {
	texts, err := editRuntime(fstest.MapFS{"a.go": {Data: []byte("x y x")}}, []edit{{"*.go", "x", "1"}, {"a.go", "y", "2"}})
	if err != nil || texts["a.go"] != "1 2 1" {
		t.Errorf("got %q, %v", texts["a.go"], err)
	}
}

func TestAnUnsuitableToolchainGetsAReasonAndNoOverlay(t *testing.T) {
	cache := t.TempDir()
	for root, want := range map[string]string{
		filepath.Join(cache, "golang.org", "toolchain"): "Go allows no overlay",
		cache + "-beside": "do not fit go1.99",
	} {
		o, err := toolchain{GOROOT: root, GOMODCACHE: cache, GOVERSION: "go1.99"}.runtimeOverlay(t.Context(), t.TempDir())
		if wantText(t, err, want); len(o.Replace) > 0 {
			t.Errorf("the overlay replaces %v", o.Replace)
		}
	}
}
