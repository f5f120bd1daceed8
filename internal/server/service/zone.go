package service

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// DrainZone moves all scopes out of a zone, and keeps them out. For operators.
func (s *Server) DrainZone(ctx context.Context, r *controlpb.DrainZoneRequest) (*controlpb.DrainZoneResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.DrainZoneCommand, r)
	return &controlpb.DrainZoneResponse{Revision: result.GetRevision()}, err
}

// UndrainZone ends the drain of a zone. For operators.
func (s *Server) UndrainZone(ctx context.Context, r *controlpb.UndrainZoneRequest) (*controlpb.UndrainZoneResponse, error) {
	result, err := ofOperator(ctx, s, access.Caller.MayOperate, wire.UndrainZoneCommand, r)
	return &controlpb.UndrainZoneResponse{Revision: result.GetRevision()}, err
}

// ListZones returns the zones that have a live process or are drained.
func (s *Server) ListZones(ctx context.Context, r *controlpb.ListZonesRequest) (*controlpb.ListZonesResponse, error) {
	key := cmp.Or(r.GetLabel(), wire.ZoneLabel)
	if err := core.CheckLabels("label", map[string]string{key: ""}); err != nil {
		return nil, err
	}
	if err := s.prepareList(ctx, "", r.GetLinearizable()); err != nil {
		return nil, err
	}
	answer := &controlpb.ListZonesResponse{}
	var sessions []registry.SessionStatus
	var drained []string
	err := s.Read(func(g *registry.Registry, _ replica.Status) {
		answer.Revision, sessions, drained = g.Revision(), g.Sessions(), cordonedLabels(g)
	})
	if err != nil {
		return nil, err
	}
	answer.Zones = zonesOf(sessions, drained, key)
	return answer, nil
}

// cordonedLabels lists the drained zones as KEY=VALUE.
func cordonedLabels(g *registry.Registry) (labels []string) {
	for _, c := range g.GroupCordons() {
		if c.Label != "" {
			labels = append(labels, c.Label)
		}
	}
	return labels
}

// zonesOf describes the drained zones and, unless key is empty, the zones that the sessions name in that label.
func zonesOf(sessions []registry.SessionStatus, drained []string, key string) (all []*controlpb.Zone) {
	zones := map[[2]string]*controlpb.Zone{} // by label and name
	add := func(label, name string, drained bool) {
		if id := [2]string{label, name}; name != "" && zones[id] == nil {
			zones[id] = &controlpb.Zone{Label: label, Name: name, Drained: drained}
			all = append(all, zones[id])
		}
	}
	for _, zone := range drained {
		label, name, _ := strings.Cut(zone, "=")
		add(label, name, true)
	}
	counted := map[[4]string]bool{} // sessions with the same name are one process
	for _, session := range sessions {
		add(key, session.Labels[key], false)
		for label, name := range session.Labels {
			if z := zones[[2]string{label, name}]; z != nil {
				if id := [4]string{label, name, session.MemberID, session.Process}; !counted[id] {
					counted[id] = true
					z.Processes++
				}
				z.Leads += uint32(session.Led)
			}
		}
	}
	slices.SortFunc(all, func(a, b *controlpb.Zone) int {
		return cmp.Or(cmp.Compare(a.Label, b.Label), cmp.Compare(a.Name, b.Name))
	})
	return all
}
