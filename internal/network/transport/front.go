package transport

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"
)

// FrontOptions are what both fronts need.
type FrontOptions struct {
	// TLS is how callers on TCP are met, such as Certificates.Server(Optional, "h2",
	// "http/1.1"). QUIC is given the same certificates. TLS 1.3 is the least.
	TLS    *tls.Config
	Limits Limits       // zero fields: defaults
	Logger *slog.Logger // nil: discard
}

func (o *FrontOptions) complete() {
	o.Limits = o.Limits.withDefaults()
	o.Logger = cmp.Or(o.Logger, discard)
}

// FrontStats are figures of a front, TCP and QUIC together.
type FrontStats struct {
	Known     int    // connections now whose caller proved who it is
	Strangers int    // all others
	Ended     uint64 // strangers' connections that had to make room, ever
}

// serveBoth serves TCP and, if d has it, UDP, until both are over. When one fails the other is shut down at once.
func serveBoth(d *Dual, quic *quicServer, tcp func(net.Listener) error, shutdown func(context.Context)) error {
	stopAt := func(err error) error {
		if err != nil {
			now, cancel := context.WithCancel(context.Background())
			cancel()
			shutdown(now)
		}
		return err
	}
	listener := &admitting{Listener: d.TCP, admission: quic.admission}
	defer context.AfterFunc(quic.admission.accepting, func() { _ = listener.Close() })()
	overTCP := make(chan error, 1)
	go func() { overTCP <- stopAt(unlessStopped(tcp(listener))) }()
	if d.UDP == nil {
		return <-overTCP
	}
	err := stopAt(quic.serve(d.UDP))
	return errors.Join(err, <-overTCP)
}

func unlessStopped(err error) error {
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, grpc.ErrServerStopped) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// WebFront serves one http.Handler over HTTP/1.1, HTTP/2 and HTTP/3 on one port.
// Answers on TCP advertise HTTP/3 (Alt-Svc); all carry ProtocolHeader.
type WebFront struct {
	server    *http.Server
	quic      *quicServer
	admission *admission
	config    *tls.Config
}

// headerReach is how many times HeaderBytes a header may have to be read. HTTP/2 ends a
// whole connection, with all its requests, for a header that it does not read to the end;
// what it reads can be refused alone.
const headerReach = 4

// altSvcAge is for how long a client may rely on what Alt-Svc told it, in seconds.
const altSvcAge = 24 * 60 * 60

// NewWebFront takes the server over: its Handler and TLSConfig are replaced, and its
// time-outs, where zero, set.
func NewWebFront(server *http.Server, o FrontOptions) *WebFront {
	o.complete()
	f := &WebFront{server: server, admission: newAdmission(o.Limits), config: queued(o.TLS)}
	handler := entered(server.Handler, o.Limits.HeaderBytes)
	f.quic = newQUICServer(o.Limits, o.TLS, f.admission, o.Logger, handler)
	server.Handler = handler
	server.TLSConfig = o.TLS
	server.ConnContext = withVisitor
	server.ReadHeaderTimeout = cmp.Or(server.ReadHeaderTimeout, o.Limits.HandshakeTimeout) // which bounds the handshake too
	server.IdleTimeout = cmp.Or(server.IdleTimeout, o.Limits.UnusedTimeout)
	server.MaxHeaderBytes = headerReach * o.Limits.HeaderBytes
	return f
}

// entered refuses a request whose header has more bytes than limit, and tells every other what it came by.
func entered(h http.Handler, limit int) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if len(r.RequestURI)+headerBytes(r.Header) > limit {
			clear(r.Header) // the caller may take its time to read the answer
			http.Error(w, fmt.Sprintf("the header has more than %d bytes; send less", limit), http.StatusRequestHeaderFieldsTooLarge)
			return
		}
		noteCall(r.Context())
		w.Header().Set(ProtocolHeader, r.Proto)
		h.ServeHTTP(w, r)
	})
}

// headerBytes is the size of a header as HTTP/2 and HTTP/3 count it. It leaves out a credential, which has its own limit
// and a refusal that names it.
func headerBytes(h map[string][]string) (size int) {
	for name, values := range h {
		if len(values) == 1 && strings.EqualFold(name, "authorization") {
			continue
		}
		for _, v := range values {
			size += len(name) + len(v) + 32
		}
	}
	return size
}

// Serve answers until Shutdown, and then returns nil. It closes d. To be called once.
func (f *WebFront) Serve(d *Dual) error {
	if d.UDP != nil {
		handler, offer := f.server.Handler, fmt.Sprintf(`h3=":%d"; ma=%d`, d.Port(), altSvcAge)
		f.server.Handler = http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			w.Header().Set("Alt-Svc", offer)
			handler.ServeHTTP(w, r)
		})
	}
	overTCP := func(l net.Listener) error { return f.server.Serve(tls.NewListener(l, f.config)) }
	return serveBoth(d, f.quic, overTCP, func(ctx context.Context) { _ = f.Shutdown(ctx) })
}

// StopAccepting refuses new connections, so that a load balancer sends them elsewhere. Requests in progress continue,
// and TCP connections close when theirs have ended. Serve may return, but Shutdown must still be called.
func (f *WebFront) StopAccepting() {
	f.admission.stopAccepting()
	f.server.SetKeepAlivesEnabled(false)
}

// Shutdown lets requests under way finish until ctx ends, and then cuts the rest.
// Streams without an end are their owner's to end before.
func (f *WebFront) Shutdown(ctx context.Context) error {
	var beside sync.WaitGroup
	defer beside.Wait()
	beside.Go(func() { f.quic.shutdown(ctx) })
	err := f.server.Shutdown(ctx)
	if err != nil {
		err = errors.Join(err, f.server.Close())
	}
	return err
}

// Stats are the figures of now.
func (f *WebFront) Stats() FrontStats { return f.admission.stats() }

// GRPCFront serves one grpc.Server on one port: by grpc's own HTTP/2 on TCP, and
// through its ServeHTTP over HTTP/3. Answers carry ProtocolHeader.
type GRPCFront struct {
	server    *grpc.Server
	quic      *quicServer
	admission *admission
}

// streamWorkers is how many goroutines are reused for calls, because growing a new stack is much of the cost of a short call.
// Further calls get goroutines of their own.
const streamWorkers = 128

// NewGRPCFront makes the server; its services are registered on Server before Serve.
// The options must not set what Limits bound, and interceptors of theirs must be
// chained: they run after those that this adds.
func NewGRPCFront(o FrontOptions, options ...grpc.ServerOption) *GRPCFront {
	o.complete()
	l := o.Limits
	f := &GRPCFront{admission: newAdmission(l)}
	all := append([]grpc.ServerOption{
		grpc.Creds(newServerCredentials(queued(o.TLS), o.Logger)),
		grpc.MaxRecvMsgSize(l.MessageBytes), grpc.MaxConcurrentStreams(uint32(l.Streams)), //nolint:gosec // validated
		grpc.MaxHeaderListSize(uint32(headerReach * l.HeaderBytes)), //nolint:gosec // validated
		grpc.StaticStreamWindowSize(streamWindow), grpc.StaticConnWindowSize(connectionWindow),
		grpc.ReadBufferSize(0), // TLS has a buffer already
		grpc.NumStreamWorkers(streamWorkers),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: l.UnusedTimeout, Time: serverPingEvery, Timeout: serverPingEvery}),
		grpc.KeepaliveEnforcementPolicy(keepalive.EnforcementPolicy{MinTime: pingInterval / 2, PermitWithoutStream: true}),
		grpc.ChainUnaryInterceptor(l.enterUnary), grpc.ChainStreamInterceptor(l.enterStream),
	}, options...)
	f.server = grpc.NewServer(all...)
	f.quic = newQUICServer(l, o.TLS, f.admission, o.Logger, f.overHTTP3(l))
	return f
}

// overHTTP3 hands a call to grpc, with the bounds that ServeHTTP lacks.
func (f *GRPCFront) overHTTP3(l Limits) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, end := context.WithCancelCause(r.Context())
		defer end(nil)
		c, writer := &call{}, newPatientWriter(w, l.WriteTimeout, end)
		r = r.WithContext(context.WithValue(writer.cork.Context(ctx), callKey{}, c))
		r.Proto, r.ProtoMajor, r.ProtoMinor = HTTP2, 2, 0 // grpc insists; the framing within is the same
		f.server.ServeHTTP(writer, r)
		writer.finish()
		c.handler.Lock() // the call has its place among those of its connection until its handler is over
	})
}

// Server is where services are registered.
func (f *GRPCFront) Server() *grpc.Server { return f.server }

// Serve answers until Shutdown, and then returns nil. It closes d. To be called once.
func (f *GRPCFront) Serve(d *Dual) error { return serveBoth(d, f.quic, f.server.Serve, f.Shutdown) }

// StopAccepting refuses new connections, so that a load balancer sends them elsewhere. Established connections stay
// open. Serve may return, but Shutdown must still be called.
func (f *GRPCFront) StopAccepting() { f.admission.stopAccepting() }

// Shutdown lets calls under way finish until ctx ends, and then cuts the rest. Calls
// without an end are their owner's to end before.
func (f *GRPCFront) Shutdown(ctx context.Context) {
	// In this order: GracefulStop cuts calls that came through ServeHTTP.
	f.quic.shutdown(ctx)
	defer context.AfterFunc(ctx, f.server.Stop)() // which ends GracefulStop too
	f.server.GracefulStop()
}
