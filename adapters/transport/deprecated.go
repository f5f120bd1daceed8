package transport

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/peer"

	"github.com/omnirelay/leadership/adapters/disk"
	"github.com/omnirelay/leadership/core"
	"github.com/omnirelay/leadership/internal/base/resolve"
)

// ClientCertificates says whether a server requires client certificates.
//
// Deprecated: Use [tls.ClientAuthType].
type ClientCertificates = tls.ClientAuthType

// PeerNode is another node of the cluster.
//
// Deprecated: Use Node of package peers.
type PeerNode struct {
	ID      core.NodeID
	Name    string // in its certificate
	Address string // host:port of its peer listener
}

// CallerIdentity returns the identity of a gRPC call's client, or [ErrNoCertificate].
//
// Deprecated: Use [PeerIdentity].
func CallerIdentity(ctx context.Context) (Identity, error) {
	caller, ok := peer.FromContext(ctx)
	if !ok {
		return Identity{}, errors.New("this is not the context of a gRPC call")
	}
	info, ok := caller.AuthInfo.(credentials.TLSInfo)
	if !ok {
		return Identity{}, errors.New("the connection is not encrypted; want mutual TLS")
	}
	return PeerIdentity(info.State)
}

// Credentials returns gRPC client credentials for the node with this name, or for any node if name is empty. Each
// connection uses the current certificates.
//
// Deprecated: Use [NewChannel] with [Certificates.Client].
func (c *Certificates) Credentials(name string) credentials.TransportCredentials {
	return &freshCredentials{TransportCredentials: credentials.NewTLS(nil), o: &ChannelOptions{TLS: func() *tls.Config { return c.Client(name) }}}
}

// ServerCredentials returns gRPC server credentials that require a client certificate.
//
// Deprecated: Use [NewGRPCFront] with [Certificates.Server].
func (c *Certificates) ServerCredentials() credentials.TransportCredentials {
	return newServerCredentials(c.Server(Required, "h2"), c.logger)
}

// ServerOptions returns the message size and keepalive settings for a gRPC server that a [Channel] calls.
//
// Deprecated: Use [NewGRPCFront].
func ServerOptions() []grpc.ServerOption {
	return []grpc.ServerOption{
		grpc.MaxRecvMsgSize(4 << 20),
		grpc.KeepaliveParams(keepalive.ServerParameters{Time: ServerPing, Timeout: ServerPing}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: PingInterval / 2, PermitWithoutStream: true}),
	}
}

// WriteFile replaces a file atomically and durably.
//
// Deprecated: Use [disk.Replace].
func WriteFile(path string, data []byte, mode os.FileMode) error {
	return disk.Stream(path, path+"."+rand.Text(), mode, func(w io.Writer) error {
		_, err := w.Write(data)
		return err
	})
}

// Negotiated returns the protocol of the latest call, [HTTP3] or [HTTP2]. It is empty before the first call.
//
// Deprecated: Read [ProtocolHeader] from the response.
func (c *Channel) Negotiated() string {
	protocol, _ := c.last.Load().(string)
	return protocol
}

// Stats returns the current connection counts.
//
// Deprecated: Nodes do not use it.
func (f *GRPCFront) Stats() FrontStats { return f.admission.stats().withTotals() }

func (s FrontStats) withTotals() FrontStats {
	s.Connections, s.Refused = s.Known+s.Strangers, s.Ended
	return s
}

// Validate reports all invalid options.
//
// Deprecated: Check settings where you read them.
func (o *ChannelOptions) Validate() error {
	var errs []error
	if _, _, err := net.SplitHostPort(o.Address); err != nil {
		errs = append(errs, fmt.Errorf("Address: %w; want host:port", err))
	}
	if o.TLS == nil {
		errs = append(errs, errors.New("TLS: missing"))
	}
	if min(o.FallbackAfter, o.DeadAfter) < 0 || o.MessageBytes < 0 {
		errs = append(errs, errors.New("FallbackAfter, DeadAfter, MessageBytes: must not be negative"))
	}
	return errors.Join(append(errs, inRange("Prefer", o.Prefer, PreferHTTP3, HTTP3ThenHTTP2))...)
}

// Validate reports all invalid options.
//
// Deprecated: Check settings where you read them.
func (o *FrontOptions) Validate() error {
	var errs []error
	if o.TLS == nil {
		errs = append(errs, errors.New("TLS: missing"))
	} else if o.TLS.MinVersion < tls.VersionTLS13 {
		errs = append(errs, errors.New("TLS.MinVersion: want tls.VersionTLS13"))
	}
	if err := o.Limits.Validate(); err != nil {
		errs = append(errs, fmt.Errorf("Limits.%w", err))
	}
	return errors.Join(errs...)
}

// Validate reports all limits that are out of range. Zero fields are valid.
//
// Deprecated: Check settings where you read them.
func (l Limits) Validate() error {
	l = l.withDefaults()
	return errors.Join(
		inRange("Connections", l.Connections, 1, 1<<20),
		inRange("ConnectionsPerSource", l.ConnectionsPerSource, 1, l.Connections),
		inRange("Strangers", l.Strangers, 1, 1<<20),
		inRange("Streams", l.Streams, 1, 1<<16),
		inRange("FreeHandshakes", l.FreeHandshakes, 1, 1<<20),
		inRange("MessageBytes", l.MessageBytes, 1<<10, 64<<20),
		inRange("HeaderBytes", l.HeaderBytes, 1<<10, 1<<20),
		inRange("HandshakeTimeout", l.HandshakeTimeout, 100*time.Millisecond, time.Minute),
		inRange("IdleTimeout", l.IdleTimeout, 200*time.Millisecond, time.Minute),
		inRange("UnusedTimeout", l.UnusedTimeout, 100*time.Millisecond, time.Hour),
		inRange("WriteTimeout", l.WriteTimeout, 10*time.Millisecond, time.Minute))
}

func inRange[T cmp.Ordered](name string, v, low, high T) error {
	if v < low || v > high {
		return fmt.Errorf("%s: %v, want %v to %v", name, v, low, high)
	}
	return nil
}

// RoundTripperOptions configure a [RoundTripper]. TLS is required.
//
// Deprecated: Use net/http, or a [Channel] for gRPC.
type RoundTripperOptions struct {
	// TLS is called before each handshake.
	TLS func() *tls.Config
	// Prefer selects the protocols. With AfterAltSvc, HTTP/3 is tried only after the host has advertised it.
	Prefer      Preference
	AfterAltSvc bool
	// FallbackAfter and DeadAfter are as in [ChannelOptions].
	FallbackAfter, DeadAfter time.Duration
	Logger                   *slog.Logger // nil: discard
}

// RoundTripper sends HTTPS requests over HTTP/3 where that works, and otherwise over TCP.
//
// Deprecated: Use net/http, or a [Channel] for gRPC.
type RoundTripper struct {
	o           ChannelOptions
	afterAltSvc bool
	tcp         *http.Transport

	mu      sync.Mutex
	origins []*origin // the most recently used is last
	closed  bool
}

const maxOrigins = 64

type origin struct {
	*quicPath
	offered atomic.Bool // HTTP/3, by Alt-Svc
}

// NewRoundTripper returns a RoundTripper, which the caller must close.
//
// Deprecated: Use net/http, or a [Channel] for gRPC.
func NewRoundTripper(o RoundTripperOptions) (*RoundTripper, error) {
	if o.TLS == nil {
		return nil, errors.New("TLS: missing")
	}
	rt := &RoundTripper{afterAltSvc: o.AfterAltSvc, o: ChannelOptions{TLS: o.TLS, Prefer: o.Prefer, Logger: cmp.Or(o.Logger, discard),
		FallbackAfter: cmp.Or(o.FallbackAfter, DefaultFallbackAfter), DeadAfter: cmp.Or(o.DeadAfter, DefaultDeadAfter)}}
	if o.Prefer == OnlyHTTP3 {
		rt.o.FallbackAfter = dialTimeout // there is nothing to fall back to
	}
	rt.tcp = &http.Transport{
		ForceAttemptHTTP2: true, IdleConnTimeout: time.Minute, MaxIdleConnsPerHost: 4,
		HTTP2: &http.HTTP2Config{SendPingTimeout: rt.o.DeadAfter, PingTimeout: rt.o.DeadAfter},
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			config := rt.o.handshake("h2")
			config.NextProtos = append(config.NextProtos, "http/1.1")
			return resolve.TLSDialer(&net.Dialer{Timeout: dialTimeout}, config)(ctx, network, address)
		},
	}
	return rt, nil
}

// RoundTrip sends one request.
func (rt *RoundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		r = r.WithContext(r.Context()) // a copy
		r.Body = http.NoBody
	}
	port := cmp.Or(r.URL.Port(), "443")
	var o *origin
	if rt.o.Prefer != OnlyHTTP2 && r.URL.Scheme == "https" {
		o = rt.origin(net.JoinHostPort(r.URL.Hostname(), port))
	}
	if o != nil && (!rt.afterAltSvc || o.offered.Load()) {
		if response, err := o.send(r, func() {}); !errors.Is(err, errNoHTTP3) {
			return response, err
		}
	}
	if rt.o.Prefer == OnlyHTTP3 {
		_ = r.Body.Close()
		return nil, errors.New(r.URL.Host + ": no HTTP/3")
	}
	response, err := rt.tcp.RoundTrip(r)
	if err == nil && o != nil {
		for offer := range strings.SplitSeq(strings.Join(response.Header.Values("Alt-Svc"), ","), ",") {
			if offer, _, _ = strings.Cut(offer, ";"); strings.TrimSpace(offer) == `h3=":`+port+`"` { // only this host and port
				o.offered.Store(true)
			}
		}
	}
	return response, err
}

// origin returns the state of a host and port, or nil after Close.
func (rt *RoundTripper) origin(address string) (o *origin) {
	rt.mu.Lock()
	defer rt.mu.Unlock()
	if rt.closed {
		return nil
	}
	if i := slices.IndexFunc(rt.origins, func(o *origin) bool { return o.o.Address == address }); i >= 0 {
		o = rt.origins[i]
		rt.origins = slices.Delete(rt.origins, i, i+1)
	} else {
		options := rt.o
		options.Address = address
		o = &origin{quicPath: newQUICPath(&options)}
	}
	if rt.origins = append(rt.origins, o); len(rt.origins) > maxOrigins {
		go rt.origins[0].close()
		rt.origins = rt.origins[1:]
	}
	return o
}

// CloseIdleConnections closes idle TCP connections.
func (rt *RoundTripper) CloseIdleConnections() { rt.tcp.CloseIdleConnections() }

// Close ends all requests over HTTP/3 and closes idle connections.
func (rt *RoundTripper) Close() error {
	rt.mu.Lock()
	origins := rt.origins
	rt.origins, rt.closed = nil, true
	rt.mu.Unlock()
	for _, o := range origins {
		o.close()
	}
	rt.CloseIdleConnections()
	return nil
}

// Quiet returns conn unchanged.
//
// Deprecated: Use the connection directly.
func Quiet(conn net.Conn) net.Conn { return conn }
