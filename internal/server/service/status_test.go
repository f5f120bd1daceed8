package service

import (
	"fmt"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/core/coretest"
	"github.com/omnirelay/leadership/core/logpb"
	"github.com/omnirelay/leadership/core/registry"
	"github.com/omnirelay/leadership/wire/controlpb"
)

func TestALargeDrainHidesNoFailedMember(t *testing.T) {
	lines := []string{"bootstrap", fmt.Sprint("activate version=", registry.ProtocolVersion)}
	for i := range maxAiling {
		lines = append(lines, fmt.Sprint("open a", i), fmt.Sprint("cordon a", i))
	}
	g, entry := registry.New(0), &logpb.Entry{WallNs: 1}
	for i, line := range append(lines, "open z", fmt.Sprint("note ", maxAiling+1, " term=1 number=1")) {
		c := coretest.Commands[strings.Fields(line)[0]](coretest.Parse(t, line))
		c.RequestId, c.CorrelationId = fmt.Sprint(i), "test"
		entry.Commands = append(entry.Commands, c)
	}
	if _, err := g.Apply(1, 1, coretest.MustMarshal(t, entry)); err != nil {
		t.Fatal(err)
	}
	answer := &controlpb.ReadStatusResponse{}
	all := (&Server{}).rollOf(g)
	addPeers(all, nil, answer)
	addProcesses(all, answer)
	if answer.AilingMembers != maxAiling+1 || answer.Ailing[0].Id != "z" || answer.AilingProcesses[0].MemberId != "z" {
		t.Errorf("the unresponsive member z is not first: %v", answer)
	}
}
