package ci_test

import (
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/omnirelay/leadership/core/registry"
)

// Nodes and copies serve only from registry.OldestServed on, so the earlier rules matter only to the code that replays a log.

const protocolPackages = "core/registry/internal/"

var (
	ruleDeclaration = regexp.MustCompile(`(\w+) +Rule = Protocol(\d+)`)
	// A predicate is a method of the protocol that only asks for one rule.
	rulePredicate = regexp.MustCompile(`(\w+)\(\) bool \{ return g\.Follows\(rule\.(\w+)\) \}`)
	versionRead   = regexp.MustCompile(`\.(Get)?(RulesVersion|ActiveVersion)\b`)
)

// versionReaders are the files and directories that may read the protocol version of a registry, with the reason.
var versionReaders = map[string]string{
	"core/registry/version.go":             "it decides whether a registry is served",
	"core/replica/version.go":              "it activates later protocols",
	"core/replica/raise.go":                "messages name the protocol",
	"core/log/direct/raise.go":             "messages name the protocol",
	"core/log/direct/recovery.go":          "a registry that the store has lost begins again at its protocol",
	"adapters/direct/protocol.go":          "omnirelay store upgrade shows it",
	"cmd/leaderd/internal/format1/":        "it replays the logs of release 0.1",
	"cmd/leaderd/internal/backup/fence.go": "it says how long a stored registry will wait after a jump",
	"ci/protocols/":                        "it tests the replay",
	"sim/":                                 "it checks the activation and the raise",
}

// productSources returns the Go files without tests and generated code, by their paths.
func productSources(t *testing.T, tree fs.FS) map[string]string {
	t.Helper()
	sources := map[string]string{}
	err := fs.WalkDir(tree, ".", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
		case entry.IsDir() && path != "." && (entry.Name()[0] == '.' || entry.Name() == "node_modules" || path == "bin" || path == "dist"):
			return fs.SkipDir
		case strings.HasSuffix(path, ".go") && !strings.HasSuffix(path, "_test.go") && !strings.HasSuffix(path, ".pb.go"):
			var source []byte
			source, err = fs.ReadFile(tree, path)
			sources[path] = string(source)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return sources
}

// oldRuleUse matches the rules up to the oldest served protocol, and their predicates.
func oldRuleUse(t *testing.T, sources map[string]string) *regexp.Regexp {
	t.Helper()
	var uses []string
	old := map[string]bool{}
	for _, m := range ruleDeclaration.FindAllStringSubmatch(sources[protocolPackages+"rule/rule.go"], -1) {
		if version, _ := strconv.ParseUint(m[2], 10, 32); version <= uint64(registry.OldestServed) {
			old[m[1]], uses = true, append(uses, `\brule\.`+m[1])
		}
	}
	if len(uses) == 0 {
		t.Fatal("no rule was found")
	}
	for path, source := range sources {
		if strings.HasPrefix(path, protocolPackages) {
			for _, m := range rulePredicate.FindAllStringSubmatch(source, -1) {
				if old[m[2]] {
					uses = append(uses, `\.`+m[1])
				}
			}
		}
	}
	return regexp.MustCompile(`(` + strings.Join(uses, "|") + `)\b`)
}

func questionsAboutOldRules(t *testing.T, tree fs.FS) (problems []string) {
	t.Helper()
	sources := productSources(t, tree)
	oldRule := oldRuleUse(t, sources)
	for path, source := range sources {
		if strings.HasPrefix(path, protocolPackages) {
			continue
		}
		if strings.HasPrefix(path, "core/registry/") { // no other package can name a rule, and the search is slow
			if use := oldRule.FindString(source); use != "" {
				problems = append(problems, fmt.Sprintf("%s uses %s, which every served registry follows: remove the question", path, use))
			}
		}
		allowed := false
		for reader := range versionReaders {
			allowed = allowed || strings.HasPrefix(path, reader)
		}
		if !allowed && versionRead.MatchString(source) {
			problems = append(problems, path+" reads the protocol version: use Registry.Served or Registry.Gate, or add the file to versionReaders")
		}
	}
	return problems
}

func TestOnlyTheProtocolAsksAboutOldRules(t *testing.T) {
	report(t, questionsAboutOldRules(t, os.DirFS("..")))
}

func TestAQuestionAboutAnOldRuleIsFound(t *testing.T) {
	for source, want := range map[string]int{
		"g.m.Follows(rule.Old)": 1, "g.m.Paces()": 1, "g.RulesVersion() < 7": 1, "g.State().GetActiveVersion()": 1,
		"g.m.Follows(rule.Next)": 0, "g.Served()": 0,
	} {
		found := questionsAboutOldRules(t, fstest.MapFS{
			protocolPackages + "rule/rule.go": {Data: []byte("Old Rule = Protocol10\nNext Rule = Protocol99")},
			protocolPackages + "tables/a.go":  {Data: []byte("func (g *Tables) Paces() bool { return g.Follows(rule.Old) }")},
			"core/registry/a.go":              {Data: []byte(source)},
		})
		if len(found) != want {
			t.Errorf("%s: found %q", source, found)
		}
	}
}
