package transition

import (
	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/log"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
)

// Other releases are simulated by today's code with another log.Config.MaxVersion.
const (
	// OldProtocol is the version of an old program, which this release cannot work beside.
	OldProtocol = registry.OldestServed - 1
	// NextProtocol is the version after this build's. It has no rule of its own, which is enough to test how a version is
	// announced, activated and refused.
	NextProtocol = registry.ProtocolVersion + 1
)

// ReadAsOldProgram removes the fields that came after [OldProtocol] from an input.
func ReadAsOldProgram(in *log.Input) {
	if in.Member != nil {
		member := *in.Member
		member.Message.Command, in.Member = oldCommand(member.Message.Command), &member
	}
	if in.Request != nil {
		in.Request.Command = oldCommand(in.Request.Command)
	}
}

// oldCommand does not modify c, which may be nil.
func oldCommand(c *logpb.Command) *logpb.Command {
	c = proto.CloneOf(c)
	if r := c.GetResign(); r != nil {
		r.Failed = nil
	}
	if closing := c.GetCloseSession(); closing != nil {
		closing.Failed = nil
	}
	if st := c.GetStand(); st != nil {
		st.Lock = false
	}
	for _, st := range c.GetOpenSession().GetStands() {
		st.Lock = false
	}
	return c
}
