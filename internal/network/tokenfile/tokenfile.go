// Package tokenfile tells users which file a refused bearer token came from, or which file lacks a credential. A node cannot know that.
package tokenfile

import (
	"context"
	"io"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/omnirelay/leadership/internal/network/renewal"
)

// Explain adds the path, if any, to a node's refusal of the caller, and keeps its code and details. It returns other errors unchanged.
func Explain(err error, path string) error { return addNote(err, origin(path)) }

func origin(path string) string {
	if path == "" {
		return ""
	}
	return "the token is from the file " + path
}

func addNote(err error, note string) error {
	if code := status.Code(err); note == "" || code != codes.Unauthenticated && code != codes.PermissionDenied {
		return err
	}
	refusal := status.Convert(err).Proto()
	refusal.Message += "; " + note
	return status.ErrorProto(refusal)
}

// Conn is a connection to a node.
type Conn interface {
	grpc.ClientConnInterface
	io.Closer
}

// Wrap applies [Explain] to all errors of a connection, unless path is empty.
func Wrap(conn Conn, path string) Conn { return WithNote(conn, origin(path)) }

// WithNote is like [Wrap], but adds any text.
func WithNote(conn Conn, note string) Conn {
	if note == "" {
		return conn
	}
	return &tokenConn{conn, note}
}

type tokenConn struct {
	Conn
	note string
}

// Outdated passes [renewal.Outdated] on.
func (c *tokenConn) Outdated() bool { return renewal.Outdated(c.Conn) }

func (c *tokenConn) Invoke(ctx context.Context, method string, args, reply any, options ...grpc.CallOption) error {
	return addNote(c.Conn.Invoke(ctx, method, args, reply, options...), c.note)
}

func (c *tokenConn) NewStream(ctx context.Context, desc *grpc.StreamDesc, method string, options ...grpc.CallOption) (grpc.ClientStream, error) {
	stream, err := c.Conn.NewStream(ctx, desc, method, options...)
	if err != nil {
		return nil, addNote(err, c.note)
	}
	return &tokenStream{stream, c.note}, nil
}

type tokenStream struct {
	grpc.ClientStream
	note string
}

func (s *tokenStream) RecvMsg(m any) error {
	return addNote(s.ClientStream.RecvMsg(m), s.note)
}
