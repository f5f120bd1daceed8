// Package faultproxy is a TCP proxy for tests and benchmarks that delays, holds, loses and cuts traffic.
package faultproxy

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// Proxy forwards connections to a target, and injects the faults that are switched on. Its methods may be called
// concurrently. They also affect existing connections, unless they say otherwise.
type Proxy struct {
	listener net.Listener
	wait     sync.WaitGroup

	mu                                   sync.Mutex
	changed                              sync.Cond // of all below
	settings                             settings
	refuse, swallow, hold, drop, isolate bool
	links                                map[*link]bool
	accepted                             int
	lost, held                           int64
}

// settings are what a connection keeps from the time at which it was accepted.
type settings struct {
	dial                      func() (net.Conn, error)
	tap                       func() io.Writer // may be nil
	requestDelay, answerDelay time.Duration
}

// link is one connection of a client, forwarded; Proxy.mu guards it.
type link struct {
	client, server net.Conn
	gone           bool // it was cut
	mutilated      bool // bytes of an answer are missing
	forgotten      bool // it passes nothing on any more
}

// New listens on a free loopback port and forwards to target, host:port.
func New(target string) (*Proxy, error) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("faultproxy: %w", err)
	}
	return Serve(listener, dialTCP(target)), nil
}

// Serve forwards each connection of a listener to the one that dial returns. Calls of dial may overlap, and if one fails,
// the client's connection is reset. [Proxy.Close] closes the listener.
func Serve(listener net.Listener, dial func() (net.Conn, error)) *Proxy {
	p := &Proxy{listener: listener, settings: settings{dial: dial}, links: map[*link]bool{}}
	p.changed.L = &p.mu
	p.wait.Go(p.accept)
	return p
}

func dialTCP(target string) func() (net.Conn, error) {
	return func() (net.Conn, error) { return net.DialTimeout("tcp", target, 5*time.Second) }
}

// Address is where clients connect: host:port.
func (p *Proxy) Address() string { return p.listener.Addr().String() }

// Close ends the proxy and all its connections, and waits until that is done.
func (p *Proxy) Close() {
	p.Refuse(true)
	p.listener.Close()
	p.Cut()
	p.wait.Wait()
}

func (p *Proxy) change(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
	p.changed.Broadcast()
}

// SetTarget forwards new connections to another server.
func (p *Proxy) SetTarget(target string) { p.change(func() { p.settings.dial = dialTCP(target) }) }

// Delay adds a steady time to each round trip of new connections. It does not delay the TCP handshake.
func (p *Proxy) Delay(roundTrip time.Duration) { p.DelayEach(roundTrip/2, roundTrip/2) }

// DelayEach is like [Proxy.Delay], with a separate time for each direction.
func (p *Proxy) DelayEach(requests, answers time.Duration) {
	p.change(func() { p.settings.requestDelay, p.settings.answerDelay = requests, answers })
}

// TapAnswers calls tap for each new connection, and copies all that the server sends to the writer that tap returns. The
// writer gets the data before the client does, and must not fail.
func (p *Proxy) TapAnswers(tap func() io.Writer) { p.change(func() { p.settings.tap = tap }) }

// Refuse resets every new connection as soon as it is made.
func (p *Proxy) Refuse(on bool) { p.change(func() { p.refuse = on }) }

// Cut resets all connections now. What was on its way is lost.
func (p *Proxy) Cut() { p.cut(func(*link) bool { return true }) }

func (p *Proxy) cut(which func(*link) bool) {
	p.change(func() {
		for l := range p.links {
			if which(l) && !l.gone {
				l.gone = true
				reset(l.client)
				reset(l.server)
			}
		}
	})
}

// reset ends a connection as a network that broke does.
func reset(c net.Conn) {
	if tcp, ok := c.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = c.Close()
}

// endStream tells the other end that no more data follows. Only TCP can do that and still receive.
func endStream(c net.Conn) {
	end := c.Close
	if tcp, ok := c.(*net.TCPConn); ok {
		end = tcp.CloseWrite
	}
	_ = end() // an error means that it is gone anyway
}

// Drop loses all data in both directions, but still passes on the end of a connection. Switched off, it cuts nothing, so a
// connection that lost bytes continues after the gap.
func (p *Proxy) Drop(on bool) { p.change(func() { p.drop = on }) }

// Isolate is like [Proxy.Drop], but also loses the end of a connection, so neither side learns that the other has closed it.
func (p *Proxy) Isolate(on bool) { p.change(func() { p.isolate = on }) }

// Forget isolates the existing connections for good, as a NAT gateway does when it restarts. New connections work.
func (p *Proxy) Forget() {
	p.change(func() {
		for l := range p.links {
			l.forgotten = true
		}
	})
}

// Accepted is how many connections clients have made, in all.
func (p *Proxy) Accepted() (n int) {
	p.change(func() { n = p.accepted })
	return n
}

// Swallow lets requests through and loses the answers, from now on: what is asked is
// done, and nobody hears of it. Switched off, it cuts the connections that lost
// bytes, for what would follow makes no sense to the client.
func (p *Proxy) Swallow(on bool) {
	p.change(func() { p.swallow = on })
	if !on {
		p.cut(func(l *link) bool { return l.mutilated })
	}
}

// Swallowed is how many bytes of answers were lost so far: a caller waits for it to
// grow, to know that a request was answered.
func (p *Proxy) Swallowed() (bytes int64) {
	p.change(func() { bytes = p.lost })
	return bytes
}

// Hold stops all traffic in both directions, as a partition does, and keeps what is
// on its way. Switched off, that arrives, late, even if the client has hung up.
func (p *Proxy) Hold(on bool) { p.change(func() { p.hold = on }) }

// Held is how many bytes of requests were taken from clients and not forwarded, in all:
// a caller waits for it to grow, to know that a request is on its way.
func (p *Proxy) Held() (bytes int64) {
	p.change(func() { bytes = p.held })
	return bytes
}

// Clear makes a good network of it again.
func (p *Proxy) Clear() {
	p.Swallow(false)
	p.Refuse(false)
	p.Hold(false)
	p.Drop(false)
	p.Isolate(false)
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			continue // a client that hung up before it was accepted
		}
		p.wait.Go(func() { p.serve(client) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	var s settings
	p.change(func() { s, p.accepted = p.settings, p.accepted+1 })
	server, err := s.dial()
	if err != nil {
		reset(client)
		return
	}
	l := &link{client: client, server: server}
	refused := false
	p.change(func() { p.links[l], refused = true, p.refuse })
	if refused {
		p.cut(func(other *link) bool { return other == l })
	}
	var answers io.Reader = server
	if s.tap != nil {
		answers = io.TeeReader(server, s.tap())
	}
	var both sync.WaitGroup
	both.Go(func() { p.forward(l, p.delayed(client, s.requestDelay), server, false) })
	both.Go(func() { p.forward(l, p.delayed(answers, s.answerDelay), client, true) })
	both.Wait()
	p.change(func() { delete(p.links, l) })
	_, _ = l.client.Close(), l.server.Close() // they may be closed already
}

// forward carries one direction until its sender is done. A client that hung up is deaf: what it
// asked still arrives, the answers do not.
func (p *Proxy) forward(l *link, from io.Reader, to net.Conn, answers bool) {
	var err error
	for data := make([]byte, 32<<10); err == nil; {
		var n int
		if n, err = from.Read(data); n > 0 && p.passes(l, n, answers) {
			_, _ = to.Write(data[:n]) // a server that is gone has cut the link
		}
	}
	var isolated bool
	p.change(func() { isolated = p.isolate || l.forgotten })
	switch {
	case isolated:
	case answers && !errors.Is(err, io.EOF): // the server broke it off
		p.cut(func(other *link) bool { return other == l })
	default:
		endStream(to)
	}
}

// delayed returns a reader that is a steady time behind source. The caller must read it until it fails.
func (p *Proxy) delayed(source io.Reader, delay time.Duration) io.Reader {
	if delay == 0 {
		return source
	}
	type packet struct {
		data []byte
		err  error
		due  time.Time
	}
	inFlight := make(chan packet, 1024)
	p.wait.Go(func() {
		defer close(inFlight)
		for data := make([]byte, 32<<10); ; {
			n, err := source.Read(data)
			if inFlight <- (packet{slices.Clone(data[:n]), err, time.Now().Add(delay)}); err != nil {
				return
			}
		}
	})
	late, arrivals := io.Pipe()
	p.wait.Go(func() {
		for each := range inFlight {
			<-time.After(time.Until(each.due))
			if _, _ = arrivals.Write(each.data); each.err != nil { // the reader is never closed
				arrivals.CloseWithError(each.err)
			}
		}
	})
	return late
}

// passes waits while everything is held; false: the bytes are lost.
func (p *Proxy) passes(l *link, n int, answers bool) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.hold && !answers {
		p.held += int64(n)
	}
	for p.hold && !l.gone {
		p.changed.Wait()
	}
	if answers && p.swallow {
		l.mutilated = true
		p.lost += int64(n)
		return false
	}
	return !p.drop && !p.isolate && !l.forgotten
}
