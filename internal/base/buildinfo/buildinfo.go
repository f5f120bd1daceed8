// Package buildinfo reports the version of the running program.
package buildinfo

import "runtime/debug"

// release is set by the linker in release builds; see ci/release.
var release string

// Version returns the release's version. In other builds it returns the commit or, after
// go install, the module's version.
func Version() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value
		}
	}
	return info.Main.Version
}
