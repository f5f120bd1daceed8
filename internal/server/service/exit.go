package service

import (
	"context"
	"errors"
	"fmt"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/core/replica"
	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// witnessActor names a witness in the audit trail.
const witnessActor = "witness"

// ReportExit ends the sessions that were entrusted to the holder of an exit key.
func (s *Server) ReportExit(ctx context.Context, r *controlpb.ReportExitRequest) (*controlpb.ReportExitResponse, error) {
	if s.o.IgnoreExits {
		return nil, core.Refuse(core.CodeConflict, "witnessedExits is false on this node, so sessions end only when their leases expire")
	}
	if !witness.ValidKey(r.GetKey()) {
		return nil, core.Invalid("key", "want 64 lower-case hexadecimal digits")
	}
	ctx, cancel := s.Bounded(ctx)
	defer cancel()
	commands := s.exitCommands(r.GetKey())
	if len(commands) == 0 { // the session may be newer than this node's copy of the registry
		if err := s.Barrier(ctx); err != nil {
			return nil, err
		}
		commands = s.exitCommands(r.GetKey())
	}
	response := &controlpb.ReportExitResponse{}
	for _, c := range commands {
		_, err := s.do(ctx, c)
		if refused, ok := errors.AsType[*core.Error](err); err != nil && (!ok || refused.Code != core.CodeSessionEnded) {
			return nil, err
		}
		response.Sessions = append(response.Sessions, c.GetCloseSession().GetSession())
	}
	return response, nil
}

// exitCommands returns a command for each live session of the key. All nodes give a command the same request id.
func (s *Server) exitCommands(key string) (commands []*logpb.Command) {
	s.o.Source.View(func(g *registry.Registry, _ replica.Status) {
		for _, id := range g.WitnessedSessions(key) {
			commands = append(commands, &logpb.Command{
				RequestId: fmt.Sprintf("exit/%.16s/%d", registry.ExitDigest(key), id), Actor: witnessActor, Base: g.Revision(),
				Kind: &logpb.Command_CloseSession{CloseSession: &logpb.CloseSession{Session: uint64(id), Exited: true}},
			})
		}
	})
	return commands
}
