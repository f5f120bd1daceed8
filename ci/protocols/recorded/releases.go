package recorded

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// Release is a line of tests/compat/releases.txt.
type Release struct {
	Version, Commit string
	Protocol        uint32
}

// Releases returns the releases whose logs a node must be able to apply, oldest first. It leaves out data format 1, which is
// imported and never replayed.
func Releases(root string) (all []Release, err error) {
	path := filepath.Join(root, "tests/compat/releases.txt")
	text, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	for line := range strings.Lines(string(text)) {
		if line = strings.TrimSpace(line); line == "" || line[0] == '#' {
			continue
		}
		var r Release
		var format int
		if _, err := fmt.Sscan(line, &r.Version, &r.Commit, &format, &r.Protocol); err != nil {
			return nil, fmt.Errorf("%s: invalid line %q: %w", path, line, err)
		}
		if format > 1 {
			all = append(all, r)
		}
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%s lists no release", path)
	}
	return all, nil
}
