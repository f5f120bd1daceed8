package buildinfo

import (
	"runtime/debug"
	"strings"
	"testing"
)

func TestVersionStartsWithTheNumber(t *testing.T) {
	if number, _, _ := strings.Cut(Version(), "+"); number != Number {
		t.Errorf("the version is %q, want %s", Version(), Number)
	}
}

func TestCommitOf(t *testing.T) {
	const commit, pseudo = "0123456789ab", "v0.0.0-20261226200000-0123456789ab"
	ours := func(version string) debug.Module { return debug.Module{Path: module, Version: version} }
	git := func(modified string) []debug.BuildSetting {
		return []debug.BuildSetting{{Key: "vcs.revision", Value: commit + "cdef"}, {Key: "vcs.modified", Value: modified}}
	}
	service := debug.Module{Path: "example.com/service", Version: "v1.0.1-0.20261226200000-ffffffffffff"}
	replaced := ours(pseudo)
	replaced.Replace = &debug.Module{Path: "../leadership"}
	for name, c := range map[string]struct {
		info debug.BuildInfo
		want string
	}{
		"without git":             {debug.BuildInfo{Main: ours("(devel)")}, ""},
		"clone":                   {debug.BuildInfo{Main: ours("v0.4.0"), Settings: git("false")}, commit},
		"changed clone":           {debug.BuildInfo{Main: ours(pseudo + "+dirty"), Settings: git("true")}, commit + ".dirty"},
		"go install of a tag":     {debug.BuildInfo{Main: ours("v0.4.0")}, ""},
		"go install of a commit":  {debug.BuildInfo{Main: ours(pseudo)}, commit},
		"embedded from a commit":  {debug.BuildInfo{Main: service, Deps: []*debug.Module{new(ours(pseudo))}}, commit},
		"embedded from a tag":     {debug.BuildInfo{Main: service, Settings: git("false"), Deps: []*debug.Module{new(ours("v0.4.0"))}}, ""},
		"embedded from a replace": {debug.BuildInfo{Main: service, Settings: git("false"), Deps: []*debug.Module{&replaced}}, ""},
	} {
		if got := commitOf(&c.info); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
