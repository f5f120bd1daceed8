package transport

import (
	"context"
	"crypto/tls"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc/peer"

	"github.com/omnirelay/leadership/internal/network/quietconn"
)

// admission counts the connections of one listener, whatever carries them. Callers who
// proved who they are have places of their own. All others are strangers and share a
// few: whoever comes gets one, and when there is none left, the oldest connection of
// the source that holds most of them ends.
type admission struct {
	limits Limits
	ended  atomic.Uint64 // strangers that had to make room, ever

	handshakes    handshakeQueue
	accepting     context.Context // ends when no new connections are wanted
	stopAccepting context.CancelFunc

	mu        sync.Mutex
	known     int
	strangers []*visitor // oldest first
	sources   map[netip.Prefix]*source
}

// source is what connections from one address hold.
type source struct{ known, strangers int }

func newAdmission(l Limits) *admission {
	a := &admission{limits: l, sources: map[netip.Prefix]*source{}}
	a.accepting, a.stopAccepting = context.WithCancel(context.Background())
	return a
}

// visitor is one connection, as its listener counts it.
type visitor struct {
	admission *admission
	address   netip.Prefix
	source    *source
	end       func() // closes the connection
	late      *time.Timer
	handshake *handshake // its place in the handshake queue, or nil; under the admission's lock

	hungUp atomic.Bool // see HangUp
	called atomic.Bool // a call has come
	proven bool        // its caller proved who it is, and has a stranger's place; under the admission's lock
	known  atomic.Bool // its caller proved who it is; changes under the admission's lock
	gone   bool        // under the admission's lock
}

// SourceOf is whom an address, with or without port, is counted as: one IPv4 address, or the
// /64 of an IPv6 one, which is what a single caller is given. The zero Prefix stands for all
// that have no IP address.
func SourceOf(address string) netip.Prefix {
	ip, err := netip.ParseAddr(address)
	if err != nil {
		at, _ := netip.ParseAddrPort(address)
		ip = at.Addr()
	}
	ip = ip.Unmap().WithZone("")
	prefix, _ := ip.Prefix(min(64, ip.BitLen())) // it fits
	return prefix
}

// enter counts a connection as unauthenticated until leave. end closes it, and must not block. A connection that
// has to make room is closed before enter returns, so that a flood cannot use more file descriptors than the limits.
func (a *admission) enter(addr net.Addr, end func()) *visitor {
	v := &visitor{admission: a, address: SourceOf(addr.String()), end: end}
	if evicted := a.add(v); evicted != nil {
		evicted.end()
	}
	return v
}

func (a *admission) add(v *visitor) (evicted *visitor) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.strangers) == a.limits.Strangers {
		a.ended.Add(1)
		evicted = a.crowder()
		a.remove(evicted)
	}
	if v.source = a.sources[v.address]; v.source == nil {
		v.source = &source{}
		a.sources[v.address] = v.source
	}
	v.source.strangers++
	a.strangers = append(a.strangers, v)
	v.late = time.AfterFunc(a.limits.HandshakeTimeout, func() {
		a.mu.Lock()
		defer a.mu.Unlock()
		if !v.called.Load() && !v.gone {
			a.dismiss(v)
		}
	})
	return evicted
}

// crowder is who has to make room: one who proved nothing, if there is any.
func (a *admission) crowder() *visitor {
	first := a.strangers[0]
	for _, v := range a.strangers {
		if v.proven != first.proven && first.proven || v.proven == first.proven && v.source.strangers > first.source.strangers {
			first = v
		}
	}
	return first
}

// dismiss ends a connection. Closing can take a moment, which must not hold up others.
func (a *admission) dismiss(v *visitor) {
	a.remove(v)
	go v.end()
}

func (a *admission) remove(v *visitor) {
	if v.gone {
		return
	}
	v.gone = true
	v.late.Stop()
	v.handshake.end()
	if v.known.Load() {
		a.known--
		v.source.known--
	} else {
		a.forget(v)
	}
	if *v.source == (source{}) {
		delete(a.sources, v.address)
	}
}

// forget takes a visitor off the list of strangers.
func (a *admission) forget(v *visitor) {
	i := slices.Index(a.strangers, v)
	a.strangers = slices.Delete(a.strangers, i, i+1)
	v.source.strangers--
}

// leave is called when the connection is over, once or more often.
func (v *visitor) leave() {
	v.admission.mu.Lock()
	defer v.admission.mu.Unlock()
	v.admission.remove(v)
}

// prove gives the connection a place among those of known callers. Where they have all
// they may have, it stays a stranger's.
func (v *visitor) prove() {
	v.noteCall()
	if v.known.Load() {
		return
	}
	a := v.admission
	a.mu.Lock()
	defer a.mu.Unlock()
	v.proven = true
	if v.known.Load() || v.gone || a.known == a.limits.Connections || v.source.known == a.limits.ConnectionsPerSource {
		return
	}
	a.forget(v)
	v.known.Store(true)
	a.known++
	v.source.known++
}

// noteCall records that the connection is in use, which ends its turn in the handshake queue.
func (v *visitor) noteCall() {
	if v.called.Swap(true) {
		return
	}
	v.admission.mu.Lock()
	defer v.admission.mu.Unlock()
	v.handshake.end()
}

// endSilent ends the connections from which no call has come. A server that stops would
// wait for them.
func (a *admission) endSilent() {
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, v := range slices.Clone(a.strangers) {
		if !v.called.Load() {
			a.dismiss(v)
		}
	}
}

func (a *admission) stats() FrontStats {
	a.mu.Lock()
	defer a.mu.Unlock()
	return FrontStats{Known: a.known, Strangers: len(a.strangers), Ended: a.ended.Load()}
}

// Limit bounds the connections of a listener that no front serves. Its callers are
// strangers until ProveConn is called for them.
func Limit(l net.Listener, limits Limits) net.Listener {
	return &admitting{Listener: l, admission: newAdmission(limits.withDefaults())}
}

// admitting counts connections as they come.
type admitting struct {
	net.Listener
	admission *admission
}

func (l *admitting) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &admitted{Conn: quietconn.Wrap(conn), visitor: l.admission.enter(conn.RemoteAddr(), func() { _ = conn.Close() })}, nil
}

func (l *admitting) Close() error {
	err := l.Listener.Close()
	l.admission.endSilent()
	return err
}

// admitted is counted until it is closed.
type admitted struct {
	net.Conn
	visitor *visitor
	ahead   *readAhead // see startReading; nil: none
}

func (c *admitted) Close() error {
	if c.linger() {
		return nil
	}
	c.visitor.leave()
	return c.Conn.Close()
}

// RemoteAddr leads from a call of grpc's, which knows the address only, to its visitor.
func (c *admitted) RemoteAddr() net.Addr { return visitorAddr{c.Conn.RemoteAddr(), c.visitor} }

type visitorAddr struct {
	net.Addr
	visitor *visitor
}

type visitorKey struct{}

// withVisitor is for the calls of a connection to an http.Server.
func withVisitor(ctx context.Context, conn net.Conn) context.Context {
	if c, ok := conn.(*tls.Conn); ok {
		if c, ok := c.NetConn().(*admitted); ok {
			return context.WithValue(ctx, visitorKey{}, c.visitor)
		}
	}
	return ctx
}

// visitorOf is whose call it is, nil when its connection is not counted.
func visitorOf(ctx context.Context) *visitor {
	if v, ok := ctx.Value(visitorKey{}).(*visitor); ok {
		return v
	}
	if p, ok := peer.FromContext(ctx); ok {
		if a, ok := p.Addr.(visitorAddr); ok {
			return a.visitor
		}
	}
	return nil
}

// Prove tells that the caller of a call, whose context this is, proved who it is: no
// stranger can take the place of its connection any more.
func Prove(ctx context.Context) {
	if v := visitorOf(ctx); v != nil {
		v.prove()
	}
}

// ProveConn is Prove for a connection that a listener made by Limit has accepted.
func ProveConn(conn net.Conn) { conn.(*admitted).visitor.prove() }

// noteCall is called for every call.
func noteCall(ctx context.Context) {
	if v := visitorOf(ctx); v != nil {
		v.noteCall()
	}
}
