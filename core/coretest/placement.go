package coretest

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/core/logpb"
)

func (l Line) placement() *logpb.Placement {
	switch l.Key["by"] {
	case "":
		return nil
	case "-":
		return &logpb.Placement{}
	}
	p := &logpb.Placement{Label: l.Key["by"], Values: l.list("zones"), Spread: l.Num("spread", 0) == 1}
	if l.Key["stable"] != "" {
		p.StableNs = proto.Int64(int64(l.Dur("stable", 0)))
	}
	return p
}

func (l Line) cordon(cordoned bool) *logpb.Command {
	c := &logpb.Cordon{
		Process: l.Key["process"], Label: strings.Replace(l.Key["label"], ":", "=", 1),
		Cordoned: cordoned, Drain: l.Num("drain", 0) == 1, WithinNs: l.within(),
	}
	if len(l.Pos) > 0 {
		c.MemberId = l.At(0)
	}
	return &logpb.Command{Kind: &logpb.Command_Cordon{Cordon: c}}
}

func (l Line) cordonScopes(cordoned bool) *logpb.Command {
	c := &logpb.CordonScopes{Scopes: l.Pos, Cordoned: cordoned, WithinNs: l.within()}
	return &logpb.Command{Kind: &logpb.Command_CordonScopes{CordonScopes: c}}
}

func (l Line) assign() *logpb.Command {
	c := &logpb.Assign{WithinNs: l.within()}
	if l.Key["leading"] != "" {
		c.Coordinator = &logpb.Coordinator{Scope: l.Key["leading"], Fence: uint64(l.Num("fence", 0)), MemberId: l.Key["as"]}
	}
	for _, id := range l.Pos {
		c.Assignments = append(c.Assignments, &logpb.Assignment{Scope: id, MemberId: l.Key["to"], Process: l.Key["process"]})
	}
	return &logpb.Command{Kind: &logpb.Command_Assign{Assign: c}}
}
