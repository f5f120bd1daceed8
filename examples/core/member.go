package main

import (
	"crypto/rand"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/core/lease"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// member is a candidate with a connection to one node. It stores nothing.
type member struct {
	*lease.Member
	node *node
}

func newMember(name string, via *node, now core.Time) *member {
	m, err := lease.NewMember(lease.MemberConfig{MemberID: name, Instance: rand.Text()}, now) // every start needs a new Instance
	check(err)
	check(m.Stand(&logpb.Selector{Id: scope}, 0))
	return &member{m, via}
}

func (m *member) turn(now core.Time) {
	m.Tick(now)
	for _, message := range m.TakeOutput().Messages {
		request, err := wire.AttachRequestOf(message)
		check(err)
		data, err := proto.Marshal(request)
		check(err)
		m.node.fromMember(data)
	}
}

func (m *member) fromReplica(now core.Time, data []byte) {
	var response controlpb.AttachResponse
	check(proto.Unmarshal(data, &response))
	message, err := wire.ReplicaMessageFrom(&response)
	check(err)
	m.Step(now, message)
}
