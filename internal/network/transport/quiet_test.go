package transport

import (
	"context"
	"io"
	"testing"

	"google.golang.org/grpc"

	"github.com/omnirelay/leadership/wire/controlpb"
)

// echoStream leaves each message as the caller has prepared it.
type echoStream struct {
	grpc.ClientStream
	err error
}

func (s *echoStream) RecvMsg(any) error { return s.err }

func TestOnlyARepeatedAcknowledgementLetsTheMonitorSleep(t *testing.T) {
	woken, node := false, &echoStream{}
	m := monitor{func() { woken = true }}
	_ = m.call(t.Context(), "", nil, nil, nil, func(context.Context, string, any, any, *grpc.ClientConn, ...grpc.CallOption) error { return nil })
	if !woken {
		t.Error("a reply has not woken it")
	}
	stream, _ := m.stream(t.Context(), nil, nil, "", func(context.Context, *grpc.StreamDesc, *grpc.ClientConn, string, ...grpc.CallOption) (grpc.ClientStream, error) {
		return node, nil
	})
	ack := &controlpb.AttachResponse{Kind: &controlpb.AttachResponse_Acknowledgement{Acknowledgement: &controlpb.Acknowledgement{}}}
	view := &controlpb.AttachResponse{Kind: &controlpb.AttachResponse_View{View: &controlpb.SessionView{}}}
	for i, step := range []struct {
		message any
		err     error
		wakes   bool
	}{{ack, nil, true}, {ack, nil, false}, {view, nil, true}, {ack, nil, true}, {ack, nil, false}, {ack, io.EOF, true}, {&controlpb.RouteBatch{}, nil, true}} {
		woken, node.err = false, step.err
		if _ = stream.RecvMsg(step.message); woken != step.wakes {
			t.Errorf("message %d: woken: %t", i, woken)
		}
	}
}
