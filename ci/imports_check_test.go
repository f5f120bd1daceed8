package ci_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path"
	"slices"
	"strings"
	"testing"
)

// listed is what go list says of a package.
type listed struct {
	ImportPath, Dir, Export, Doc                        string
	GoFiles, Imports, TestImports, XTestImports         []string
	CgoFiles, IgnoredGoFiles, SFiles, IgnoredOtherFiles []string
}

// listPackages asks go list about packages of the main module. A pattern that
// matches nothing fails the test, because its rules would check nothing.
func listPackages(t *testing.T, args ...string) []listed {
	t.Helper()
	cmd := exec.Command("go", append([]string{"list", "-json", "-tags", "setup"}, args...)...)
	cmd.Dir = ".."
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("go list %s: %v\n%s", strings.Join(args, " "), err, stderr.String())
	}
	pkgs := decodePackages(t, out)
	if len(pkgs) == 0 {
		t.Fatalf("go list %s: no package: %s", strings.Join(args, " "), stderr.String())
	}
	return pkgs
}

func decodePackages(t *testing.T, out []byte) []listed {
	t.Helper()
	var pkgs []listed
	for d := json.NewDecoder(bytes.NewReader(out)); ; {
		var p listed
		if err := d.Decode(&p); errors.Is(err, io.EOF) {
			return pkgs
		} else if err != nil {
			t.Fatalf("go list: %v", err)
		}
		pkgs = append(pkgs, p)
	}
}

// brokenImportRules compares the imports of packages with the table.
func brokenImportRules(rules []importRule, pkgs []listed) []string {
	problems := mistakesInTable(rules)
	used := map[string]bool{}
	for _, p := range pkgs {
		r := ruleOf(rules, p.ImportPath)
		if r == nil {
			problems = append(problems, fmt.Sprintf("%s has no import rule: add its directory to the table in ci/imports_test.go", p.ImportPath))
			continue
		}
		used[r.path] = true
		problems = append(problems, forbiddenImports(rules, r, p.ImportPath, slices.DeleteFunc(slices.Clone(p.Imports), func(imported string) bool {
			if imported == module+"/internal/base/inputfile" || strings.HasPrefix(imported, module+"/internal/base/strict") {
				return !strings.HasPrefix(r.path, "core") // all input files have one reader and one decoder
			}
			common := imported == module+"/internal/base/backoff" || imported == module+"/internal/base/resolve" ||
				imported == module+"/internal/base/quietconn"
			return common && strings.HasPrefix(r.path, "adapters/") // every adapter may retry, and connect to a name
		}), r.may)...)
		tests := slices.DeleteFunc(slices.Concat(p.TestImports, p.XTestImports), func(imported string) bool {
			return strings.HasPrefix(imported, module+"/internal/base/testseed") || // every test may be seeded
				imported == module+"/internal/base/resolve/resolvetest" || imported == module+"/internal/base/virtual" ||
				imported == module+"/internal/base/poll" || imported == module+"/internal/base/inputfile"
		})
		problems = append(problems, forbiddenImports(rules, r, p.ImportPath+" (its tests)", tests, slices.Concat(r.may, r.tests))...)
	}
	for _, r := range rules {
		if !used[r.path] {
			problems = append(problems, fmt.Sprintf("the import rule for %s covers no package: remove it", r.path))
		}
	}
	return problems
}

// mistakesInTable finds names in the table that are not the path of a rule.
func mistakesInTable(rules []importRule) []string {
	var problems []string
	for _, r := range rules {
		if r.why == "" {
			problems = append(problems, fmt.Sprintf("the import rule for %s has no reason", r.path))
		}
		for _, name := range slices.Concat(r.may, r.tests) {
			if !slices.ContainsFunc(rules, func(o importRule) bool { return matches(name, o.path) }) {
				problems = append(problems, fmt.Sprintf("%s may import %s, which has no import rule", r.path, name))
			}
		}
	}
	return problems
}

func forbiddenImports(rules []importRule, from *importRule, who string, imports, may []string) []string {
	var problems []string
	for _, imported := range imports {
		to := ruleOf(rules, imported)
		if !ours(imported) || to == nil || to.path == from.path {
			continue // a package of ours without a rule is reported where it is listed
		}
		if !slices.ContainsFunc(may, func(name string) bool { return matches(name, to.path) }) {
			problems = append(problems, fmt.Sprintf("%s imports %s: of this module, %s may import only [%s], because %s",
				who, imported, from.path, strings.Join(may, " "), from.why))
		}
	}
	return problems
}

func matches(pattern, name string) bool {
	ok, err := path.Match(pattern, name)
	return ok && err == nil
}

func ours(importPath string) bool { return strings.HasPrefix(importPath+"/", module+"/") }

// ruleOf finds the rule with the longest path that covers the package.
func ruleOf(rules []importRule, importPath string) *importRule {
	var found *importRule
	for i := range rules {
		r := &rules[i]
		holds := strings.HasPrefix(importPath+"/", module+"/"+r.path+"/") || r.path == "." && importPath == module
		if holds && (found == nil || len(r.path) > len(found.path)) {
			found = r
		}
	}
	return found
}

// brokenAllowList checks what core's own files import, and that no file of core
// escapes the checks by a build constraint, cgo or assembly.
func brokenAllowList(pkgs []listed) []string {
	var problems []string
	for _, p := range pkgs {
		for _, imported := range p.Imports {
			if problem := refused(imported); problem != "" {
				problems = append(problems, p.ImportPath+" imports "+imported+": "+problem)
			}
		}
		for _, file := range slices.Concat(p.CgoFiles, p.IgnoredGoFiles, p.SFiles, p.IgnoredOtherFiles) {
			problems = append(problems, fmt.Sprintf("%s: %s: core is the same plain Go on every machine, without build constraints, cgo and assembly", p.ImportPath, file))
		}
	}
	return problems
}

// refused says why core may not import a package, or nothing.
func refused(imported string) string {
	if reason, banned := coreBans[imported]; banned {
		return reason
	}
	if coreImports[imported] != "" || ours(imported) { // ours: importRules decides
		return ""
	}
	return "not on the allow-list in ci/imports_test.go: add it with a reason, or do it in an adapter"
}

// brokenClosure checks everything core is linked with.
func brokenClosure(pkgs []listed) []string {
	var problems []string
	for _, p := range pkgs {
		for _, imported := range p.Imports {
			if reason, banned := closureBans[imported]; banned {
				problems = append(problems, fmt.Sprintf("%s, which core is linked with, imports %s: %s", p.ImportPath, imported, reason))
			}
		}
	}
	return problems
}
