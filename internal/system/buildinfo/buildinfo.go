// Package buildinfo reports the version of the running program.
package buildinfo

import (
	"regexp"
	"runtime/debug"
	"sync"
)

// Number is the version of this source code. Its release is tagged "v" + Number. ci/release reads this line.
const Number = "1.2.0"

const module = "github.com/omnirelay/leadership"

// release is set by the linker if ci/release is given another name for the version.
var release string

// Version returns [Number]. If the build recorded its commit, the result also has the first 12 digits of the commit,
// as in "1.0.0+0123456789ab", and ends with ".dirty" if there were uncommitted changes.
func Version() string { return version() }

var version = sync.OnceValue(readVersion) // each new session is labelled with it

func readVersion() string {
	if release != "" {
		return release
	}
	if info, ok := debug.ReadBuildInfo(); ok {
		if commit := commitOf(info); commit != "" {
			return Number + "+" + commit
		}
	}
	return Number
}

// commitOf returns the commit of this module, or "" if it is unknown. In a program that embeds a node, the version
// control settings describe that program, and this module is a dependency.
func commitOf(info *debug.BuildInfo) string {
	for _, dependency := range info.Deps {
		if dependency.Path == module && dependency.Replace == nil {
			return commitIn(dependency.Version)
		}
	}
	if info.Main.Path != module {
		return ""
	}
	settings := map[string]string{}
	for _, s := range info.Settings {
		settings[s.Key] = s.Value
	}
	revision := settings["vcs.revision"]
	if len(revision) < 12 {
		return commitIn(info.Main.Version)
	}
	if settings["vcs.modified"] == "true" {
		return revision[:12] + ".dirty"
	}
	return revision[:12]
}

// commitIn returns the commit in a pseudo-version, which go install and go get use for a commit without a tag.
func commitIn(version string) string {
	if match := regexp.MustCompile(`\d{14}-([0-9a-f]{12})$`).FindStringSubmatch(version); match != nil {
		return match[1]
	}
	return ""
}
