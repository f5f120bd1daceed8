package ci_test

import (
	"fmt"
	"maps"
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

// notPrivate lists the packages that are not for users, but that Go's rule for internal directories cannot hide, with the reason.
var notPrivate = map[string]string{
	"adapters/direct":       "it imports public packages, and has users in several folders",
	"adapters/node/nodeenv": "the same",
	"cmd/omnirelay/meshrun": "the same",
	"adapters/spawn":        "an example imports it",
	"core/coretest":         "core imports nothing outside core, and other folders use this package too",
	"core/log/*":            "the same",
	"core/runqueue":         "the same",
	"wire/nodepb":           "wire/codec needs it",
	"wire/nodewire":         "the same",
	"docs":                  "go:embed reads only a package's own directory",
	"sim":                   "cmd/simrun imports it",
	"sim/check":             "the same",
	"sim/plants":            "the same",
	"ci/mutants/active":     "changed copies of core import it",
	"ci/protocols/switches": "the same",
	"ci/protocols/recorded": "the registry's tests import it",
}

func matchesAny(patterns []string, directory string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		ok, err := path.Match(pattern, directory)
		return ok && err == nil
	})
}

// Go's package index shows only the first sentence of a package's comment, so that sentence must warn users off.
func TestEveryPackageSaysWhatItIs(t *testing.T) {
	report(t, packageCommentProblems(listPackages(t, "./...")))
}

func packageCommentProblems(pkgs []listed) (problems []string) {
	for _, p := range pkgs {
		directory := path.Clean("." + strings.TrimPrefix(p.ImportPath, module))
		public := p.Name != "main" && !slices.Contains(strings.Split(directory, "/"), "internal")
		offered := matchesAny(forUsers, directory)
		warning := "Package " + p.Name + " is not for use outside this module."
		switch {
		case len(p.GoFiles) == 0: // go list reads no comment in tests
		case p.Doc == "":
			problems = append(problems, directory+" has no package comment")
		case offered && p.Doc == warning:
			problems = append(problems, directory+" is listed in forUsers, but its comment warns users off")
		case public && !offered && !matchesAny(slices.Collect(maps.Keys(notPrivate)), directory):
			problems = append(problems, directory+" is public: move it below an internal directory, or add it to forUsers")
		case public && !offered && p.Doc != warning:
			problems = append(problems, fmt.Sprintf("%s is not for users: begin its comment with %q", directory, warning))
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
		{"/adapters/spawn", "a", warning, ""},
		{"/adapters/spawn", "a", plain, "begin its comment"},
		{"/adapters/a", "a", warning, "move it below"},
		{"/adapters/client/a", "a", plain, "move it below"},
		{"/cmd/a", "main", plain, ""},
		{"/core/internal/a", "a", plain, ""},
		{"/core/internal/a", "a", "", "has no package comment"},
	} {
		p := listed{ImportPath: module + c.directory, Name: c.name, Doc: c.doc, GoFiles: []string{"a.go"}}
		wantProblem(t, packageCommentProblems([]listed{p}), c.want)
	}
}
