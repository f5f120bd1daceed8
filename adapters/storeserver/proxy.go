//go:build unix

package storeserver

import (
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"time"
)

// Proxy is a network that misbehaves when told to: it listens on loopback and
// forwards TCP connections to a target. Its methods may be called concurrently and
// take effect at once, on the connections there are as well.
type Proxy struct {
	listener net.Listener
	wait     sync.WaitGroup

	mu                    sync.Mutex
	changed               sync.Cond // of all below
	target                string
	refuse, swallow, hold bool
	links                 map[*link]bool
	roundTrip             time.Duration
	lost, held            int64
}

// link is one connection of a client, forwarded; Proxy.mu guards it.
type link struct {
	client, server *net.TCPConn
	gone           bool // it was cut
	mutilated      bool // bytes of an answer are missing
}

// NewProxy listens on a free loopback port and forwards to target, host:port.
func NewProxy(target string) (*Proxy, error) {
	listener, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("storeserver: proxy: %w", err)
	}
	p := &Proxy{listener: listener, target: target, links: map[*link]bool{}}
	p.changed.L = &p.mu
	p.wait.Go(p.accept)
	return p, nil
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
func (p *Proxy) SetTarget(target string) { p.change(func() { p.target = target }) }

// Delay adds a steady time to each round trip of new connections. It does not delay the TCP handshake.
func (p *Proxy) Delay(roundTrip time.Duration) { p.change(func() { p.roundTrip = roundTrip }) }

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
func reset(c *net.TCPConn) {
	_ = c.SetLinger(0)
	_ = c.Close()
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
		p.wait.Go(func() { p.serve(client.(*net.TCPConn)) })
	}
}

func (p *Proxy) serve(client *net.TCPConn) {
	var target string
	p.change(func() { target = p.target })
	conn, err := net.DialTimeout("tcp", target, 5*time.Second)
	if err != nil {
		reset(client)
		return
	}
	l := &link{client: client, server: conn.(*net.TCPConn)}
	refused := false
	p.change(func() { p.links[l], refused = true, p.refuse })
	if refused {
		p.cut(func(other *link) bool { return other == l })
	}
	var both sync.WaitGroup
	both.Go(func() { p.forward(l, l.client, l.server, false) })
	both.Go(func() { p.forward(l, l.server, l.client, true) })
	both.Wait()
	p.change(func() { delete(p.links, l) })
	_, _ = l.client.Close(), l.server.Close() // they may be closed already
}

// forward carries one direction until its sender is done. A client that hung up is deaf: what it
// asked still arrives, the answers do not.
func (p *Proxy) forward(l *link, from, to *net.TCPConn, answers bool) {
	data, source := make([]byte, 32<<10), p.delayed(from)
	for {
		n, err := source.Read(data)
		if n > 0 && p.passes(l, n, answers) {
			_, _ = to.Write(data[:n]) // a server that is gone has cut the link
		}
		switch {
		case err == nil:
			continue
		case answers && !errors.Is(err, io.EOF): // the server broke it off
			p.cut(func(other *link) bool { return other == l })
		}
		_ = to.CloseWrite() // an end of stream; an error means that it is gone anyway
		return
	}
}

// delayed returns a reader that is half a round trip behind source. The caller must read it until it fails.
func (p *Proxy) delayed(source io.Reader) io.Reader {
	var delay time.Duration
	if p.change(func() { delay = p.roundTrip / 2 }); delay == 0 {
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
	return true
}
