package service

import (
	"maps"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/internal/server/explain"
	"github.com/omnirelay/leadership/internal/system/buildinfo"
)

// What an upgrade to this release's protocol does to a copy.
const (
	CopyContinues = "continues"
	copyMayStop   = "may stop"
	copyStops     = "stops"
)

// CopyVersion describes the copy behind a session in direct mode.
type CopyVersion struct {
	Name    string   `json:"name"`
	Version string   `json:"version"`
	Upgrade string   `json:"upgrade"` // [CopyContinues], [copyMayStop] or [copyStops]
	Leads   int      `json:"leads"`
	Jobs    []string `json:"jobs"` // the scopes in which it has a run in progress
}

// labelRelease adds the label to a new session, which may be nil, if there is room.
func (s *Server) labelRelease(open *logpb.OpenSession) {
	if open == nil || s.o.Cluster != core.DirectCluster || len(open.Labels) >= core.MaxLabels {
		return
	}
	labels := map[string]string{registry.LabelRelease: registry.ReleaseLabel(registry.ProtocolVersion, buildinfo.Version())}
	maps.Copy(labels, open.Labels)
	open.Labels = labels
}

// CopyVersions describes the live sessions of a registry in direct mode. The result is not nil.
func CopyVersions(g *registry.Registry) []CopyVersion {
	all := []CopyVersion{}
	for _, s := range g.Sessions() {
		c := CopyVersion{Name: explain.ProcessName(s.MemberID, s.Process), Leads: s.Led, Jobs: []string{}}
		c.Version, c.Upgrade = releaseOf(s.Labels, registry.ProtocolVersion)
		for _, scope := range g.LedBy(s.ID, s.Led) {
			if g.JobHistory(scope).Running() != nil {
				c.Jobs = append(c.Jobs, scope)
			}
		}
		all = append(all, c)
	}
	return all
}

// releaseOf returns the version of a session's copy, and what an upgrade to a protocol does to that copy.
func releaseOf(labels map[string]string, to uint32) (version, upgrade string) {
	switch protocol, version := registry.ReleaseOf(labels); {
	case protocol >= to:
		return version, CopyContinues
	case protocol == 0 && len(labels) >= core.MaxLabels:
		return version, copyMayStop
	default:
		return version, copyStops
	}
}
