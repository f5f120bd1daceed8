package ci_test

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
)

// forUsers lists the packages that docs/reference/compatibility.md offers to users. A * stands for one path element.
var forUsers = []string{
	".", "leadershiptest", "core", "wire", "wire/controlpb", "adapters/client", "adapters/client/clientmetrics", "adapters/direct/*", "adapters/fence",
	"adapters/fence/*", "adapters/route", "adapters/shards", "adapters/signing", "adapters/supervisor", "adapters/transport",

	"adapters/node", "adapters/node/allstores", "adapters/config", "adapters/host", "adapters/raftlog", "adapters/peers",
	"core/lease", "core/log", "core/logpb", "core/registry", "core/replica", "wire/codec",

	"core/store", "adapters/stores", "adapters/stores/*", "adapters/logtest",
}

// Go's package index shows only the first sentence of a package's comment, so that sentence must warn users off.
func TestEveryPackageSaysWhatItIs(t *testing.T) {
	report(t, packageCommentProblems(listPackages(t, "./...")))
}

func packageCommentProblems(pkgs []listed) (problems []string) {
	for _, p := range pkgs {
		directory := path.Clean("." + strings.TrimPrefix(p.ImportPath, module))
		public := p.Name != "main" && !slices.Contains(strings.Split(directory, "/"), "internal")
		offered := slices.ContainsFunc(forUsers, func(pattern string) bool {
			ok, err := path.Match(pattern, directory)
			return ok && err == nil
		})
		warning := "Package " + p.Name + " is not for use outside this module."
		switch {
		case len(p.GoFiles) == 0: // go list reads no comment in tests
		case p.Doc == "":
			problems = append(problems, directory+" has no package comment")
		case offered && p.Doc == warning:
			problems = append(problems, directory+" is listed in forUsers, but its comment warns users off")
		case public && !offered && p.Doc != warning:
			problems = append(problems, fmt.Sprintf("%s is public: add it to forUsers, or begin its comment with %q", directory, warning))
		}
	}
	return problems
}

func TestAMisleadingPackageCommentIsFound(t *testing.T) {
	const plain, warning = "Package a elects leaders.", "Package a is not for use outside this module."
	for _, c := range []struct{ directory, name, doc, want string }{
		{"", "a", plain, ""},
		{"/adapters/stores/a", "a", plain, ""},
		{"/adapters/stores/a", "a", warning, "warns users off"},
		{"/adapters/a", "a", warning, ""},
		{"/adapters/a", "a", plain, "begin its comment"},
		{"/adapters/client/a", "a", plain, "begin its comment"},
		{"/cmd/a", "main", plain, ""},
		{"/core/internal/a", "a", plain, ""},
		{"/core/internal/a", "a", "", "has no package comment"},
	} {
		p := listed{ImportPath: module + c.directory, Name: c.name, Doc: c.doc, GoFiles: []string{"a.go"}}
		wantProblem(t, packageCommentProblems([]listed{p}), c.want)
	}
}
