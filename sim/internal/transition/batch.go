package transition

import (
	"slices"

	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// checkBatch checks each command of an entry as a step of its own. The state after a command comes from a copy of the registry
// that applies the entry only up to there. Separate entries would not do, because the commands share a revision and a budget of elections.
func (s *Step) checkBatch() {
	if s.any(func(c *logpb.Command) bool { return c.GetReportSplitBrain() != nil }) {
		return // its effect depends on the history, which the copies lack
	}
	base, err := registry.Restore(s.slimState(), NextProtocol)
	before, earlier := s.Before, &registry.Outcome{}
	for i := 0; i < len(s.Outcome.Commands) && err == nil; i++ {
		after, out := s.After, s.Outcome
		if i+1 < len(out.Commands) {
			if after, out, err = s.applyFirst(base, i+1); err != nil {
				break
			}
		}
		if before != nil {
			s.checkPart(before, after, earlier, *out)
		}
		if before, earlier = after, out; continuesShutdown(out) {
			before = nil // that happens at the end of an entry, so the next command has met another state
		}
	}
	s.sound(err == nil, "", "a copy of the registry cannot apply a part of the entry: %v", err)
}

// checkPart checks one command, given the states and the outcomes of the entry before and after it.
func (s *Step) checkPart(before, after *State, earlier *registry.Outcome, out registry.Outcome) {
	i, recorded := len(earlier.Commands), len(earlier.Records)
	if !same(out.Results[i], s.Outcome.Results[i]) || len(out.Records) < recorded {
		s.sound(false, "", "command %d was answered {%v}, but {%v} by a copy of the registry", i, s.Outcome.Results[i], out.Results[i])
		return
	}
	out.Commands, out.Results, out.Records = out.Commands[i:], out.Results[i:], out.Records[recorded:]
	part := *s
	part.Before, part.After, part.Outcome, part.earlier = before, after, &out, *earlier
	part.Check()
}

func continuesShutdown(out *registry.Outcome) bool {
	return slices.ContainsFunc(out.Records, func(r *core.Record) bool {
		return r.Reason == core.AskShutdown && core.EventKind(r.Kind) == core.EventDrainRequested
	})
}

// slimState returns a copy of the state before the entry. It omits the history and unrelated replies, which are slow to restore.
func (s *Step) slimState() *logpb.State {
	state := shallowCopy(s.Before.State)
	state.History = nil
	if s.Limits.Replies == 0 {
		state.Replies = slices.DeleteFunc(slices.Clone(state.Replies), func(r *logpb.Reply) bool {
			return !s.any(func(c *logpb.Command) bool { return c.RequestId == r.RequestId })
		})
	}
	return proto.CloneOf(state)
}

func shallowCopy(of *logpb.State) *logpb.State {
	state := &logpb.State{}
	of.ProtoReflect().Range(func(f protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		state.ProtoReflect().Set(f, v)
		return true
	})
	return state
}

// applyFirst applies the entry's first n commands to a copy of base.
func (s *Step) applyFirst(base *registry.Registry, n int) (*State, *registry.Outcome, error) {
	g, err := registry.Restore(base.Snapshot(), NextProtocol)
	if err != nil {
		return nil, nil, err
	}
	g.Limit(core.MaxViewBytes, s.Limits)
	data, err := proto.Marshal(&logpb.Entry{WallNs: s.WallNs, MaxShards: s.MaxShards, Commands: s.Outcome.Commands[:n]})
	if err != nil {
		return nil, nil, err
	}
	out, err := g.Apply(s.Before.Revision+1, s.Term, data)
	return StateOf(g), out, err
}
