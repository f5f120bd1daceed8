package ci_test

import (
	"slices"
	"strings"
	"testing"
)

func TestEveryBanOfCoreFires(t *testing.T) {
	for imported, reason := range coreBans {
		wantProblem(t, brokenAllowList([]listed{{ImportPath: "c", Imports: []string{imported}}}), reason)
		if coreImports[imported] != "" {
			t.Errorf("%s is both allowed and banned", imported)
		}
	}
	for imported, reason := range coreImports {
		if reason == "" {
			t.Errorf("%s is allowed for no reason", imported)
		}
	}
	for _, imported := range []string{"github.com/google/uuid", "encoding/gob", "net/http", "C", "go.etcd.io/raft/v3/rafttest"} {
		wantProblem(t, brokenAllowList([]listed{{ImportPath: "c", Imports: []string{imported}}}), "not on the allow-list")
	}
	wantProblem(t, brokenAllowList([]listed{{Imports: []string{"fmt", "time", module + "/core/logpb"}}}), "")
}

func TestNoFileOfCoreEscapes(t *testing.T) {
	const want = "the same plain Go"
	wantProblem(t, brokenAllowList([]listed{{IgnoredGoFiles: []string{"a_windows.go"}}}), want)
	wantProblem(t, brokenAllowList([]listed{{CgoFiles: []string{"a.go"}}}), want)
	wantProblem(t, brokenAllowList([]listed{{SFiles: []string{"a.s"}}}), want)
}

func TestEveryBanOfTheClosureFires(t *testing.T) {
	for imported, reason := range closureBans {
		wantProblem(t, brokenClosure([]listed{{ImportPath: "lib", Imports: []string{"fmt", imported}}}), reason)
	}
	wantProblem(t, brokenClosure([]listed{{ImportPath: "lib", Imports: []string{"os", "sync"}}}), "")
}

// wantProblem asks for exactly one problem that says want, or for none.
func wantProblem(t *testing.T, problems []string, want string) {
	t.Helper()
	if want == "" {
		if len(problems) > 0 {
			t.Errorf("reported without cause: %q", problems)
		}
		return
	}
	if len(problems) != 1 || !slices.ContainsFunc(problems, func(p string) bool { return strings.Contains(p, want) }) {
		t.Errorf("reported %q, want one problem that says %q", problems, want)
	}
}
