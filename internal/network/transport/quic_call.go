package transport

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync"

	"connectrpc.com/connect"
	spb "google.golang.org/genproto/googleapis/rpc/status"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/anypb"
	"google.golang.org/protobuf/types/known/emptypb"
)

// quicCall is a grpc.ClientStream over HTTP/3, where connect speaks grpc's protocol.
type quicCall struct {
	ctx     context.Context
	cancel  context.CancelFunc
	desc    *grpc.StreamDesc
	options []grpc.CallOption
	conn    connect.StreamingClientConn

	answered chan struct{}  // closed when response is there, or none will come
	response *http.Response // nil: none

	once     sync.Once
	ended    error // io.EOF: OK
	rejected bool  // the server has not looked at the call
}

// overHTTP3 begins a call, or returns errNoHTTP3. It waits until the header is on its way,
// since from there on the call stays where it is.
func (c *Channel) overHTTP3(ctx context.Context, desc *grpc.StreamDesc, method string, options []grpc.CallOption) (*quicCall, error) {
	downgrade := false
	for _, option := range options {
		switch option.(type) {
		case grpc.HeaderCallOption, grpc.TrailerCallOption, grpc.StaticMethodCallOption, grpc.PerRPCCredsCallOption:
		case Downgrade:
			downgrade = true
		default:
			return nil, errNoHTTP3
		}
	}
	if c.o.Prefer == OnlyHTTP2 {
		return nil, errNoHTTP3
	}
	conn := c.choose(ctx, downgrade)
	switch {
	case ctx.Err() != nil:
		return nil, status.FromContextError(ctx.Err()).Err()
	case conn == nil:
		return nil, errNoHTTP3 // before credentials are asked for, which grpc does again
	}
	md, err := c.o.metadata(ctx, conn.auth, method, options)
	if err != nil {
		return nil, err
	}
	call := &quicCall{desc: desc, options: options, answered: make(chan struct{})}
	call.ctx, call.cancel = context.WithCancel(ctx)
	begun := make(chan error, 2)
	send := func(r *http.Request) (_ *http.Response, err error) {
		defer close(call.answered)
		r.Body = &joined{ReadCloser: r.Body}
		context.AfterFunc(call.ctx, func() { _ = r.Body.Close() }) // HTTP/3 would read on
		call.response, err = c.quic.send(r, func() { begun <- nil })
		begun <- err
		return call.response, err
	}
	stream := connect.NewClient[emptypb.Empty, emptypb.Empty](sender(send), "https://"+c.o.Address+method, connect.WithGRPC(),
		connect.WithReadMaxBytes(c.o.MessageBytes), connect.WithAcceptCompression("gzip", nil, nil)).CallBidiStream(call.ctx)
	if call.conn, err = stream.Conn(); err == nil {
		addMetadata(call.conn.RequestHeader(), md)
		if err = call.conn.Send(nil); err == nil {
			err = <-begun
		}
	}
	if err != nil {
		err = call.statusOf(err)
		call.cancel()
		return nil, err
	}
	return call, nil
}

type sender func(*http.Request) (*http.Response, error)

func (s sender) Do(r *http.Request) (*http.Response, error) { return s(r) }

const messagePrefix = 5 // bytes before a grpc message: one flag, four of length

// joined reads a message together with its prefix. Connect writes one after the other, and
// each would travel in a packet of its own.
type joined struct {
	io.ReadCloser
	left int // bytes of the message that are still to come
}

func (j *joined) Read(p []byte) (n int, err error) {
	if j.left == 0 {
		if n, err = io.ReadFull(j.ReadCloser, p[:messagePrefix]); err != nil {
			return n, err
		}
		j.left = int(binary.BigEndian.Uint32(p[1:]))
	}
	more, err := j.ReadCloser.Read(p[n:])
	j.left -= more
	return n + more, err
}

const binarySuffix = "-bin"

// addMetadata leaves out what is the protocol's own.
func addMetadata(h http.Header, md metadata.MD) {
	for key, values := range md {
		if h.Get(key) != "" || strings.HasPrefix(key, ":") || strings.HasPrefix(key, "grpc-") {
			continue
		}
		for _, v := range values {
			if strings.HasSuffix(key, binarySuffix) {
				v = connect.EncodeBinaryHeader([]byte(v))
			}
			h.Add(key, v)
		}
	}
}

// metadataOf leaves out values that are not what their name promises.
func metadataOf(h http.Header) metadata.MD {
	md := metadata.MD{}
	for key, values := range h {
		key = strings.ToLower(key)
		for _, v := range values {
			if strings.HasSuffix(key, binarySuffix) {
				decoded, err := connect.DecodeBinaryHeader(v)
				if err != nil {
					continue
				}
				v = string(decoded)
			}
			md[key] = append(md[key], v)
		}
	}
	return md
}

// invoke runs a unary call.
func (c *quicCall) invoke(args, reply any) error {
	if err := c.SendMsg(args); err != nil {
		return err
	}
	if err := c.CloseSend(); err != nil {
		return err
	}
	err := c.RecvMsg(reply)
	if errors.Is(err, io.EOF) {
		return status.Error(codes.Internal, "the server answered OK without a message")
	}
	return err
}

// Context is the call's; it ends with it.
func (c *quicCall) Context() context.Context { return c.ctx }

// Header blocks until the server has sent it.
func (c *quicCall) Header() (metadata.MD, error) {
	<-c.answered
	if c.response != nil && c.response.StatusCode == http.StatusOK {
		return metadataOf(c.response.Header), nil
	}
	return nil, c.RecvMsg(nil)
}

// Trailer is known once the call is over.
func (c *quicCall) Trailer() metadata.MD { return metadataOf(c.conn.ResponseTrailer()) }

// CloseSend tells the server that no more messages come.
func (c *quicCall) CloseSend() error { return c.conn.CloseRequest() }

// SendMsg sends one message and returns when it is on its way. io.EOF means that
// the call is over; RecvMsg tells how.
func (c *quicCall) SendMsg(m any) error {
	err := c.conn.Send(m)
	switch {
	case err == nil:
		return nil
	case !errors.Is(err, io.EOF) && c.ctx.Err() == nil:
		return c.finish(err)
	case !c.desc.ClientStreams:
		return nil // generated code reads on, and finds the status
	}
	return io.EOF
}

// RecvMsg reads one message. io.EOF means that the server ended the call with OK;
// every other error is the status of the call.
func (c *quicCall) RecvMsg(m any) error {
	err := c.conn.Receive(m)
	if err == nil && c.desc.ServerStreams {
		return nil
	}
	if err == nil {
		// There is one answer, and its status is wanted with it.
		if err = c.conn.Receive(&emptypb.Empty{}); errors.Is(err, io.EOF) {
			_ = c.finish(err)
			return nil
		}
		if err == nil {
			err = status.Error(codes.Internal, "the server sent a second message where one is due")
		}
	}
	return c.finish(err)
}

// finish ends the call and returns how it ended, which may have been before.
func (c *quicCall) finish(err error) error {
	c.once.Do(func() {
		c.rejected, c.ended = rejected(err), c.statusOf(err)
		c.cancel()
		for _, option := range c.options {
			switch v := option.(type) {
			case grpc.HeaderCallOption:
				if <-c.answered; c.response != nil {
					*v.HeaderAddr = metadataOf(c.response.Header)
				}
			case grpc.TrailerCallOption:
				*v.TrailerAddr = c.Trailer()
			}
		}
	})
	return c.ended
}

// statusOf makes a status of an error, and leaves io.EOF, the end with OK.
func (c *quicCall) statusOf(err error) error {
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	if c.ctx.Err() != nil && !connect.IsWireError(err) {
		return status.FromContextError(c.ctx.Err()).Err()
	}
	var e *connect.Error
	if !errors.As(err, &e) {
		return err
	}
	st := &spb.Status{Code: int32(e.Code()), Message: e.Message()} //nolint:gosec // the codes are grpc's
	for _, d := range e.Details() {
		st.Details = append(st.Details, &anypb.Any{TypeUrl: "type.googleapis.com/" + d.Type(), Value: d.Bytes()})
	}
	if !connect.IsWireError(err) {
		st.Message = "over HTTP/3: " + st.GetMessage()
		switch e.Code() { //nolint:exhaustive // the others say what they mean
		case connect.CodeInternal, connect.CodeInvalidArgument, connect.CodeUnknown: // the answer broke off, or is not grpc's
			st.Code = int32(codes.Unavailable)
		}
	}
	return status.FromProto(st).Err()
}
