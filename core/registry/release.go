package registry

import (
	"fmt"

	"github.com/omnirelay/leadership/core"
)

const (
	// LabelRelease is a session label in direct mode, with the newest protocol and the release of the session's copy.
	// Unlike a field, a label works with every protocol.
	LabelRelease  = "omnirelay-release"
	releaseFormat = "%d %s"
)

// ReleaseLabel returns the value of [LabelRelease].
func ReleaseLabel(protocol uint32, release string) string {
	return fmt.Sprintf(releaseFormat, protocol, release)
}

// ReleaseOf returns what the labels of a session say about its copy. The protocol is 0 if they say nothing.
func ReleaseOf(labels map[string]string) (protocol uint32, release string) {
	switch _, err := fmt.Sscanf(labels[LabelRelease], releaseFormat, &protocol, &release); {
	case err == nil:
		return protocol, release
	case len(labels) >= core.MaxLabels: // there was no room for the label
		return 0, "unknown"
	}
	return 0, "0.5 or earlier"
}
