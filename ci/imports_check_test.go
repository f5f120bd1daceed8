package ci_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"
)

// listed is what go list says of a package.
type listed struct {
	ImportPath, Name, Dir, Export, Doc                  string
	GoFiles, Imports, TestImports, XTestImports         []string
	CgoFiles, IgnoredGoFiles, SFiles, IgnoredOtherFiles []string
}

// listPackages asks go list about packages of the main module. A pattern that
// matches nothing fails the test, because its rules would check nothing.
func listPackages(t *testing.T, args ...string) []listed {
	t.Helper()
	var fields []string // with all fields, go list would hash every source file to say whether it is stale
	for field := range reflect.TypeFor[listed]().Fields() {
		fields = append(fields, field.Name)
	}
	cmd := exec.Command("go", append([]string{"list", "-json=" + strings.Join(fields, ","), "-tags", "setup"}, args...)...)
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

func ours(importPath string) bool { return strings.HasPrefix(importPath+"/", module+"/") }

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
	if coreImports[imported] != "" || ours(imported) { // ours: TestImportsFollowTheOrderOfFolders decides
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
