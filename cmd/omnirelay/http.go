package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"google.golang.org/genproto/googleapis/api/annotations"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"
	"google.golang.org/protobuf/types/known/timestamppb"

	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/network/resolve"
	"github.com/omnirelay/leadership/internal/network/webproxy"
	"github.com/omnirelay/leadership/wire"
	"github.com/omnirelay/leadership/wire/controlpb"
)

// maxHTTPAnswer bounds one response or event, in bytes.
const maxHTTPAnswer = 64 << 20

// httpConn makes gRPC calls through the HTTP API, for a node of which only the URL is known.
type httpConn struct {
	base   string
	client *http.Client
}

func newHTTPConn(base string, config func() *tls.Config) *httpConn {
	base = strings.TrimSuffix(base, "/")
	return &httpConn{base, &http.Client{
		Transport: webproxy.ToServer(&http.Transport{
			TLSClientConfig: config(), ForceAttemptHTTP2: true, Proxy: http.ProxyFromEnvironment, DialContext: resolve.Dialer(&net.Dialer{}),
		}, base+"/healthz"),
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
}

func (c *httpConn) Close() error {
	c.client.CloseIdleConnections()
	return nil
}

// Invoke sends a request to the route that the schema gives for the method.
func (c *httpConn) Invoke(ctx context.Context, method string, args, reply any, _ ...grpc.CallOption) error {
	verb, path, body, err := routeOf(method, proto.Clone(args.(proto.Message)).ProtoReflect())
	if err != nil {
		return err
	}
	response, err := c.send(ctx, verb, path, body, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	text, err := io.ReadAll(io.LimitReader(response.Body, maxHTTPAnswer))
	if err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	if err := (protojson.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(text, reply.(proto.Message)); err != nil {
		return fmt.Errorf("%s did not answer like a node's HTTP listener: %w", c.base, err)
	}
	return nil
}

// routeOf moves the fields of a request into the path, and the remaining ones into the query or the body.
func routeOf(method string, request protoreflect.Message) (verb, path string, body []byte, err error) {
	d, err := protoregistry.GlobalFiles.FindDescriptorByName(protoreflect.FullName(strings.ReplaceAll(method[1:], "/", ".")))
	if err != nil || !proto.HasExtension(d.Options(), annotations.E_Http) {
		return "", "", nil, status.Errorf(codes.Unimplemented, "%s has no HTTP route", method)
	}
	rule, query := proto.GetExtension(d.Options(), annotations.E_Http).(*annotations.HttpRule), url.Values{}
	path = rule.GetGet() + rule.GetPost()
	request.Range(func(field protoreflect.FieldDescriptor, value protoreflect.Value) bool {
		if part := "{" + string(field.Name()) + "}"; strings.Contains(path, part) {
			path = strings.Replace(path, part, url.PathEscape(value.String()), 1)
			request.Clear(field)
		} else if at, is := timestampOf(value); is {
			query.Set(field.JSONName(), at.AsTime().Format(time.RFC3339Nano))
		} else {
			query.Set(field.JSONName(), value.String())
		}
		return true
	})
	if rule.GetGet() != "" {
		return http.MethodGet, path + "?" + query.Encode(), nil, nil
	}
	body, err = protojson.Marshal(request.Interface())
	return http.MethodPost, path, body, err
}

// timestampOf returns the value of a field if it is a time.
func timestampOf(value protoreflect.Value) (at *timestamppb.Timestamp, is bool) {
	if m, ok := value.Interface().(protoreflect.Message); ok {
		at, is = m.Interface().(*timestamppb.Timestamp)
	}
	return at, is
}

// send returns a successful response. Any other result becomes the status that gRPC would give.
func (c *httpConn) send(ctx context.Context, verb, path string, body []byte, header http.Header) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, verb, c.base+path, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	if header != nil {
		request.Header = header
	}
	if body != nil {
		request.Header.Set("Content-Type", "application/json")
	}
	response, err := c.client.Do(request)
	if err != nil {
		return nil, status.Error(codes.Unavailable, err.Error())
	}
	if response.StatusCode/100 == 2 {
		return response, nil
	}
	defer response.Body.Close()
	var p wire.Problem
	if json.NewDecoder(io.LimitReader(response.Body, maxHTTPAnswer)).Decode(&p) != nil || p.Code == "" {
		code := codes.Unknown
		if response.StatusCode >= http.StatusBadGateway { // a proxy that cannot reach the node
			code = codes.Unavailable
		}
		return nil, status.Errorf(code, "%s answered %s; give the URL of a node's HTTP listener", c.base, response.Status)
	}
	problem := &core.Error{Code: core.Code(p.Code)}
	refusal := wire.Refusal{Code: wire.GRPCCode(problem), Text: strings.TrimPrefix(p.Field+": "+p.Detail, ": "), Reason: p.Code, Field: p.Field}
	refusal.After, _ = wire.RetryAfter(problem.Code)
	if seconds, err := strconv.ParseUint(response.Header.Get("Retry-After"), 10, 16); err == nil {
		refusal.After = max(refusal.After, time.Duration(seconds)*time.Second)
	}
	return nil, refusal.Status().Err()
}

// NewStream supports Subscribe, which it reads as server-sent events.
func (c *httpConn) NewStream(ctx context.Context, _ *grpc.StreamDesc, method string, _ ...grpc.CallOption) (grpc.ClientStream, error) {
	if method != controlpb.LeadershipControlService_Subscribe_FullMethodName {
		return nil, status.Errorf(codes.Unimplemented, "%s has no HTTP route", method)
	}
	return &eventStream{conn: c, ctx: ctx}, nil
}

// eventStream is a Subscribe call over HTTP. It ends with its context.
type eventStream struct {
	conn   *httpConn
	ctx    context.Context
	lines  *bufio.Scanner
	header metadata.MD
}

func (s *eventStream) SendMsg(m any) error {
	request, query, header := m.(*controlpb.LeadershipSubscribeRequest), url.Values{}, http.Header{}
	if request.GetScope() != "" {
		query.Set("scope", request.GetScope())
	}
	if from := (core.Cursor{Revision: request.GetFromRevision(), Ordinal: request.GetFromOrdinal()}); from != (core.Cursor{}) {
		header.Set("Last-Event-ID", from.String())
	}
	response, err := s.conn.send(s.ctx, http.MethodGet, "/control/events/leadership?"+query.Encode(), nil, header)
	if err != nil {
		return err
	}
	context.AfterFunc(s.ctx, func() { _ = response.Body.Close() })
	s.header = metadata.MD{wire.HeartbeatHeader: response.Header.Values(wire.HeartbeatHeader)}
	s.lines = bufio.NewScanner(response.Body)
	s.lines.Buffer(nil, maxHTTPAnswer)
	return nil
}

func (s *eventStream) RecvMsg(m any) error {
	for s.lines.Scan() {
		if bytes.HasPrefix(s.lines.Bytes(), []byte(":")) { // a comment, which a node sends on a quiet stream
			proto.Merge(m.(proto.Message), wire.Heartbeat())
			return nil
		}
		var e wire.Event
		data, ok := bytes.CutPrefix(s.lines.Bytes(), []byte("data: "))
		if !ok {
			continue
		}
		if err := json.Unmarshal(data, &e); err != nil {
			return status.Errorf(codes.Unavailable, "unreadable event: %v", err)
		}
		if e.Known() {
			proto.Merge(m.(proto.Message), e.Proto())
			return nil
		}
	}
	if err := s.lines.Err(); err != nil {
		return status.Error(codes.Unavailable, err.Error())
	}
	return io.EOF
}

func (s *eventStream) Header() (metadata.MD, error) { return s.header, nil }
func (s *eventStream) Trailer() metadata.MD         { return nil }
func (s *eventStream) CloseSend() error             { return nil }
func (s *eventStream) Context() context.Context     { return s.ctx }
