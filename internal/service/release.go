package service

import (
	"fmt"
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/base/buildinfo"
	"github.com/omnirelay/leadership/internal/service/explain"
)

const (
	// releaseLabel is a session label in direct mode, with the newest protocol and the version of the session's copy.
	// Unlike a new field, a label works with every protocol.
	releaseLabel  = "omnirelay-release"
	releaseFormat = "%d %s"
	// unlabelledProtocol is that of release 0.5, the last one whose copies set no such label.
	unlabelledProtocol = 6
)

// What an upgrade to this release's protocol does to a copy.
const (
	CopyContinues = "continues"
	CopyMayStop   = "may stop"
	CopyStops     = "stops"
)

// CopyVersion describes the copy behind a session in direct mode.
type CopyVersion struct {
	Name    string   `json:"name"`
	Version string   `json:"version"`
	Upgrade string   `json:"upgrade"` // [CopyContinues], [CopyMayStop] or [CopyStops]
	Leads   int      `json:"leads"`
	Jobs    []string `json:"jobs"` // the scopes in which it has a run in progress
}

// labelRelease adds the label to a new session, which may be nil, if there is room.
func (s *Server) labelRelease(open *logpb.OpenSession) {
	if open == nil || s.o.Cluster != core.DirectCluster || len(open.Labels) >= core.MaxLabels {
		return
	}
	labels := map[string]string{releaseLabel: fmt.Sprintf(releaseFormat, registry.ProtocolVersion, buildinfo.Version())}
	maps.Copy(labels, open.Labels)
	open.Labels = labels
}

// CopyVersions describes the live sessions of a registry in direct mode. The result is not nil.
func CopyVersions(g *registry.Registry) []CopyVersion {
	all := []CopyVersion{}
	for _, s := range g.Sessions() {
		c := CopyVersion{Name: explain.ProcessName(s.MemberID, s.Process), Leads: s.Led, Jobs: []string{}}
		c.Version, c.Upgrade = releaseOf(s.Labels, g.RulesVersion(), registry.ProtocolVersion)
		for _, scope := range g.LedBy(s.ID, s.Led) {
			if g.JobHistory(scope).Running() != nil {
				c.Jobs = append(c.Jobs, scope)
			}
		}
		all = append(all, c)
	}
	return all
}

// releaseOf returns the version of a session's copy, and what an upgrade between two protocols does to that copy.
func releaseOf(labels map[string]string, from, to uint32) (version, upgrade string) {
	var oldest, newest uint32 // the bounds of the copy's protocol
	switch _, err := fmt.Sscanf(labels[releaseLabel], releaseFormat, &oldest, &version); {
	case err == nil:
		newest = oldest
	case len(labels) >= core.MaxLabels:
		version, oldest, newest = "unknown", from, to
	default:
		version, oldest, newest = "0.5 or earlier", min(from, unlabelledProtocol), unlabelledProtocol
	}
	switch {
	case oldest >= to:
		return version, CopyContinues
	case newest >= to:
		return version, CopyMayStop
	}
	return version, CopyStops
}
