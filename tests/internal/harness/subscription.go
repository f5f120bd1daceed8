package harness

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/protobuf/encoding/protodelim"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
	"github.com/omnirelay/leadership/wire/nodepb"
)

// Subscribed reads the snapshot that a gRPC stream begins with.
func (n *Node) Subscribed() (Leaders, error) {
	return Subscribe(n.GRPC, credentials.NewTLS(n.cluster.tlsConfig()), &controlpb.LeadershipSubscribeRequest{})
}

// Subscribe calls Subscribe at an address and reads to the end of the snapshot.
func Subscribe(address string, creds credentials.TransportCredentials, req *controlpb.LeadershipSubscribeRequest) (Leaders, error) {
	l := Leaders{ByScope: map[string]wire.Token{}}
	ctx, cancel := context.WithTimeout(context.Background(), readWithin)
	defer cancel()
	conn, err := grpc.NewClient(address, grpc.WithTransportCredentials(creds))
	if err != nil {
		return l, err
	}
	defer conn.Close()
	stream, err := controlpb.NewLeadershipControlServiceClient(conn).Subscribe(ctx, req)
	if err != nil {
		return l, err
	}
	for {
		p, err := stream.Recv()
		if err != nil {
			return l, err
		}
		e, err := wire.EventFromProto(p)
		if err != nil {
			return l, err
		}
		switch {
		case e.Kind == core.EventSnapshot.String():
			l.ByScope[e.Scope] = *e.Token
		case e.Kind == core.EventObserved.String() && e.Reason == core.ReasonSnapshotEnd:
			l.Revision = e.Revision
			return l, nil
		default:
			return l, fmt.Errorf("%s %s within a snapshot", e.Kind, e.Reason)
		}
	}
}

// Exchange greets a peer listener as nodes do, and returns its refusal.
func Exchange(address string, config *tls.Config) error {
	conn, err := tls.DialWithDialer(&net.Dialer{Timeout: readWithin}, "tcp", address, config)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(readWithin))
	answer := &nodepb.Answer{}
	if _, err := protodelim.MarshalTo(conn, &nodepb.Hello{}); err != nil {
		return err
	}
	if err := protodelim.UnmarshalFrom(bufio.NewReader(conn), answer); err != nil || answer.GetRefusal() == "" {
		return err
	}
	return errors.New(answer.GetRefusal())
}

// SendGarbage writes bytes of no protocol to a listener and returns nil when it
// closes the connection.
func SendGarbage(address string, garbage []byte) error {
	conn, err := net.Dial("tcp", address)
	if err != nil {
		return err
	}
	defer func() { _ = conn.Close() }()
	if err := conn.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		return err
	}
	_, _ = conn.Write(garbage) // may be closed in the midst of it
	answer := make([]byte, 1024)
	for {
		if _, err := conn.Read(answer); err != nil {
			if timeout, ok := err.(net.Error); ok && timeout.Timeout() {
				return fmt.Errorf("the connection is still open: %w", err)
			}
			return nil
		}
	}
}
