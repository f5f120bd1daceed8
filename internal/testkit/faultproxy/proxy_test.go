package faultproxy

import (
	"bufio"
	"errors"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// echo answers every line with the line and keeps what it got.
type echo struct {
	listener net.Listener
	mu       sync.Mutex
	got      []string
	wait     sync.WaitGroup
}

func newEcho(t *testing.T) *echo {
	t.Helper()
	l, err := net.Listen("tcp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	e := &echo{listener: l}
	e.wait.Go(e.serve)
	t.Cleanup(func() { l.Close(); e.wait.Wait() })
	return e
}

func (e *echo) serve() {
	for {
		conn, err := e.listener.Accept()
		if err != nil {
			return
		}
		e.wait.Go(func() {
			defer func() { _ = conn.Close() }()
			for r := bufio.NewReader(conn); ; {
				line, err := r.ReadString('\n')
				if err != nil {
					return
				}
				e.mu.Lock()
				e.got = append(e.got, strings.TrimSpace(line))
				e.mu.Unlock()
				if _, err := conn.Write([]byte(line)); err != nil {
					return
				}
			}
		})
	}
}

func (e *echo) lines() string {
	e.mu.Lock()
	defer e.mu.Unlock()
	return strings.Join(e.got, " ")
}

func mustProxy(t *testing.T) (*Proxy, *echo) {
	t.Helper()
	e := newEcho(t)
	p, err := New(e.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(p.Close)
	return p, e
}

type caller struct {
	t *testing.T
	net.Conn
	r *bufio.Reader
}

func dial(t *testing.T, p *Proxy) *caller {
	t.Helper()
	conn, err := net.Dial("tcp", p.Address())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	return &caller{t, conn, bufio.NewReader(conn)}
}

func (c *caller) say(line string) {
	c.t.Helper()
	if _, err := io.WriteString(c, line+"\n"); err != nil {
		c.t.Fatal(err)
	}
}

func (c *caller) hear(within time.Duration) (string, error) {
	_ = c.SetReadDeadline(time.Now().Add(within))
	line, err := c.r.ReadString('\n')
	return strings.TrimSpace(line), err
}

func (c *caller) mustHear(want string) {
	c.t.Helper()
	if got, err := c.hear(5 * time.Second); err != nil || got != want {
		c.t.Fatalf("heard %q, %v; want %q", got, err, want)
	}
}

func (c *caller) mustHearNothing(within time.Duration) {
	c.t.Helper()
	if got, err := c.hear(within); !errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("heard %q, %v; want nothing", got, err)
	}
}

func (c *caller) mustBeCut() {
	c.t.Helper()
	if got, err := c.hear(5 * time.Second); err == nil || errors.Is(err, os.ErrDeadlineExceeded) {
		c.t.Fatalf("heard %q, %v; want a broken connection", got, err)
	}
}

func TestProxyForwards(t *testing.T) {
	p, _ := mustProxy(t)
	c := dial(t, p)
	long := strings.Repeat("x", 100_000)
	for _, line := range []string{"a", long, "b"} {
		c.say(line)
		c.mustHear(line)
	}
	other := newEcho(t)
	p.SetTarget(other.listener.Addr().String())
	c.say("still there")
	c.mustHear("still there")
	d := dial(t, p)
	d.say("there")
	d.mustHear("there")
	if other.lines() != "there" {
		t.Errorf("the new target got %q", other.lines())
	}
}

func TestProxyCutsAndRefuses(t *testing.T) {
	p, _ := mustProxy(t)
	c := dial(t, p)
	c.say("a")
	c.mustHear("a")
	p.Refuse(true)
	p.Cut()
	c.mustBeCut()
	if conn, err := net.Dial("tcp", p.Address()); err == nil { // it may be cut before that returns
		refused := &caller{t, conn, bufio.NewReader(conn)}
		refused.mustBeCut()
		_ = conn.Close()
	}
	p.Refuse(false)
	d := dial(t, p)
	d.say("b")
	d.mustHear("b")
}

func TestProxySwallowsAnswers(t *testing.T) {
	p, e := mustProxy(t)
	c, quiet := dial(t, p), dial(t, p)
	c.say("a")
	c.mustHear("a")
	p.Swallow(true)
	c.say("b")
	poll.Until(t, "a lost answer", func() bool { return p.Swallowed() == 2 })
	if e.lines() != "a b" {
		t.Errorf("the server got %q, want a b", e.lines())
	}
	p.Swallow(false)
	c.mustBeCut()
	quiet.say("c") // it lost nothing
	quiet.mustHear("c")
}

func TestProxyHoldsAndDeliversLate(t *testing.T) {
	p, e := mustProxy(t)
	c, d := dial(t, p), dial(t, p)
	c.say("a")
	c.mustHear("a")
	p.Hold(true)
	c.say("b")
	_ = c.Close() // hung up, with the request on its way
	d.say("c")
	d.mustHearNothing(50 * time.Millisecond)
	poll.Until(t, "two held requests", func() bool { return p.Held() == 4 })
	if e.lines() != "a" {
		t.Errorf("the server got %q while all was held", e.lines())
	}
	p.Hold(false)
	d.mustHear("c")
	poll.Until(t, "the late request", func() bool { return strings.Contains(e.lines(), "b") })
}

// connect returns a proxy with the given settings, and both ends of a connection through it. It needs virtual time.
func connect(t *testing.T, set func(*Proxy)) (p *Proxy, client, server *caller) {
	t.Helper()
	network := virtual.NewNetwork(0)
	t.Cleanup(network.Close)
	target := network.Listen("server:1")
	p = Serve(network.Listen("proxy:1"), func() (net.Conn, error) { return network.Dial(t.Context(), "proxy", "server:1") })
	t.Cleanup(p.Close)
	set(p)
	near, err := network.Dial(t.Context(), "client", p.Address())
	if err != nil {
		t.Fatal(err)
	}
	far, err := target.Accept()
	if err != nil {
		t.Fatal(err)
	}
	return p, &caller{t, near, bufio.NewReader(near)}, &caller{t, far, bufio.NewReader(far)}
}

func TestDropAndIsolateLoseDataAndOnlyIsolateHidesTheEnd(t *testing.T) {
	for name, fault := range map[string]func(*Proxy, bool){"drop": (*Proxy).Drop, "isolate": (*Proxy).Isolate} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p, client, server := connect(t, func(p *Proxy) { fault(p, true) })
				client.say("lost")
				server.say("lost")
				client.mustHearNothing(time.Minute)
				server.mustHearNothing(time.Minute)
				p.Clear()
				client.say("a")
				server.mustHear("a")
				server.say("b")
				client.mustHear("b")
				fault(p, true)
				_ = client.Close()
				if name == "drop" {
					server.mustBeCut()
				} else {
					server.mustHearNothing(time.Minute)
				}
			})
		})
	}
}

func TestEachDirectionHasItsOwnDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, client, server := connect(t, func(p *Proxy) { p.DelayEach(time.Second, 2*time.Second) })
		began := time.Now()
		client.say("a")
		server.mustHear("a")
		there := time.Since(began)
		server.say("b")
		client.mustHear("b")
		if back := time.Since(began) - there; there != time.Second || back != 2*time.Second {
			t.Errorf("the request took %v and the answer %v", there, back)
		}
	})
}

func TestDelaysDoNotAddUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		got, err := io.ReadAll(new(Proxy).delayed(iotest.OneByteReader(strings.NewReader("abc")), time.Second))
		if err != nil || string(got) != "abc" || time.Since(began) != time.Second {
			t.Errorf("got %q after %v: %v", got, time.Since(began), err)
		}
	})
}

type counter struct{ atomic.Int64 }

func (c *counter) Write(data []byte) (int, error) {
	c.Add(int64(len(data)))
	return len(data), nil
}

func TestATapGetsOnlyTheAnswers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var tapped counter
		_, client, server := connect(t, func(p *Proxy) { p.TapAnswers(func() io.Writer { return &tapped }) })
		client.say("request")
		server.mustHear("request")
		server.say("ok")
		client.mustHear("ok")
		if got := tapped.Load(); got != 3 {
			t.Errorf("the tap got %d bytes, want 3", got)
		}
	})
}

func TestForgetSilencesOnlyTheExistingConnections(t *testing.T) {
	e := newEcho(t)
	p, err := New(e.listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer p.Close()
	ask := func(conn net.Conn, line string, within time.Duration) error {
		_ = conn.SetDeadline(time.Now().Add(within))
		_, _ = io.WriteString(conn, line+"\n")
		_, err := bufio.NewReader(conn).ReadString('\n')
		return err
	}
	var conns [2]net.Conn
	for i := range conns {
		p.Forget()
		if conns[i], err = net.Dial("tcp", p.Address()); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conns[i].Close() }()
		if err := ask(conns[i], "new", time.Minute); err != nil {
			t.Fatal(err)
		}
	}
	if err := ask(conns[0], "lost", 100*time.Millisecond); !errors.Is(err, os.ErrDeadlineExceeded) || p.Accepted() != 2 {
		t.Errorf("the old connection got %v, and %d were accepted", err, p.Accepted())
	}
}
