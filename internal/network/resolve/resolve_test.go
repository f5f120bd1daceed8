package resolve

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

var (
	errServer   = &net.DNSError{Err: "server misbehaving", IsTemporary: true}
	errNoSuch   = &net.DNSError{Err: "no such host", IsNotFound: true}
	errRefused  = errors.New("connection refused")
	silentFirst = 5 * time.Second // what a silent first name server costs
)

// server is a name server that gives one answer for every name. It never answers for a name that starts with "silent".
type server struct {
	mu      sync.Mutex
	delay   time.Duration
	ips     []netip.Addr
	err     error
	lookups int
}

func (s *server) set(delay time.Duration, err error, ips ...string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.delay, s.err, s.ips = delay, err, nil
	for _, ip := range ips {
		s.ips = append(s.ips, netip.MustParseAddr(ip))
	}
}

func (s *server) lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	s.mu.Lock()
	delay, ips, err := s.delay, s.ips, s.err
	s.lookups++
	s.mu.Unlock()
	if strings.HasPrefix(host, "silent") {
		<-ctx.Done()
		return nil, errServer
	}
	time.Sleep(delay)
	return ips, err
}

// inBubble runs a test in virtual time, and lets its lookups end.
func inBubble(t *testing.T, test func(*testing.T, *server, *cache)) {
	synctest.Test(t, func(t *testing.T) {
		s := &server{}
		test(t, s, newCache(s.lookup))
		time.Sleep(lookupTimeout)
	})
}

// expect looks up a name with a deadline of one second, and checks the result and how long it took.
func expect(t *testing.T, c *cache, want string, took time.Duration) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Second)
	defer cancel()
	began := time.Now()
	ips, err := c.host(ctx, "node")
	if have := fmt.Sprint(ips, err); !strings.Contains(have, want) || time.Since(began) != took {
		t.Fatalf("have %s after %v, want %s after %v", have, time.Since(began), want, took)
	}
}

func TestALookupOutlivesItsCaller(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		s.set(silentFirst-time.Millisecond, nil, "192.0.2.1")
		for range 4 {
			expect(t, c, "lookup node: the name server has not answered yet", time.Second)
		}
		expect(t, c, "192.0.2.1", time.Second-time.Millisecond)
		if s.lookups != 1 {
			t.Errorf("five callers made %d lookups", s.lookups)
		}
	})
}

func TestTheLastAnswerReplacesALateOne(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		s.set(time.Millisecond, nil, "192.0.2.1")
		expect(t, c, "192.0.2.1", time.Millisecond)
		s.set(time.Millisecond, nil, "192.0.2.2")
		expect(t, c, "192.0.2.2", time.Millisecond)

		s.set(silentFirst, nil, "192.0.2.3")
		expect(t, c, "192.0.2.2", patience)
		expect(t, c, "192.0.2.2", 0)
		time.Sleep(silentFirst)
		expect(t, c, "192.0.2.3", patience)
	})
}

func TestOnlyAnAnswerRemovesAddresses(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		s.set(0, nil, "192.0.2.1")
		expect(t, c, "192.0.2.1", 0)
		s.set(0, errServer)
		expect(t, c, "[192.0.2.1] <nil>", 0)
		s.set(0, errNoSuch)
		expect(t, c, "no such host", 0)
		s.set(silentFirst, errNoSuch) // it must not hold up the other hosts of a list
		expect(t, c, "no such host", patience)
	})
}

func TestPrefetchAsksOnceForEachName(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		s.set(silentFirst, nil, "192.0.2.1")
		for range 8 {
			c.prefetch([]string{"node:1", "node:2", "192.0.2.9:1", "[::1]:1", ":1", "no port"})
			time.Sleep(time.Second)
		}
		if synctest.Wait(); s.lookups != 1 {
			t.Errorf("%d lookups", s.lookups)
		}
		expect(t, c, "192.0.2.1", patience)
	})
}

func TestAwait(t *testing.T) {
	for _, test := range []struct {
		addresses   []string
		limit, took time.Duration
		fails       bool
	}{
		{[]string{"a:1", "b:1", "c:1"}, time.Hour, silentFirst, false},
		{[]string{"silent:1", "b:1"}, time.Hour, silentFirst + slowAfter, false},
		{[]string{"silent:1"}, time.Hour, lookupTimeout, false},
		{[]string{"192.0.2.1:1", "/run/socket"}, time.Hour, 0, false},
		{[]string{"a:1"}, time.Second, time.Second, true},
	} {
		inBubble(t, func(t *testing.T, s *server, c *cache) {
			s.set(silentFirst, nil, "192.0.2.1")
			ctx, cancel := context.WithTimeout(t.Context(), test.limit)
			defer cancel()
			began := time.Now()
			if err := c.await(ctx, test.addresses); (err != nil) != test.fails || time.Since(began) != test.took {
				t.Errorf("%v: %v after %v", test.addresses, err, time.Since(began))
			}
		})
	}
}

func TestTroubles(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		before := time.Now().Add(-time.Second)
		for host, a := range map[string]struct {
			delay time.Duration
			err   error
		}{"good": {0, nil}, "missing": {0, errNoSuch}, "failing": {0, errServer}, "slow": {silentFirst, nil}} {
			s.set(a.delay, a.err, "192.0.2.1")
			_, _ = c.host(t.Context(), host)
		}
		if have, want := c.troubles(before), []Trouble{{"failing", 0, errServer}, {"slow", silentFirst, nil}}; !slices.Equal(have, want) {
			t.Errorf("have %v, want %v", have, want)
		}
		if again := c.troubles(time.Now()); again != nil {
			t.Errorf("reported again: %v", again)
		}
	})
}

func TestTheNumberOfNamesIsLimited(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		s.set(time.Millisecond, nil, "192.0.2.1")
		for i := range maxNames + 1 {
			_, _ = c.host(t.Context(), fmt.Sprint("host", i))
		}
		if len(c.names) != maxNames || c.names["host0"] != nil {
			t.Errorf("%d names, the oldest is %v", len(c.names), c.names["host0"])
		}
	})
}

type fakeConn struct {
	net.Conn
	to     string
	closed chan<- string
}

func (c fakeConn) Close() error { c.closed <- c.to; return nil }

func TestDialTriesEveryAddress(t *testing.T) {
	inBubble(t, func(t *testing.T, s *server, c *cache) {
		closed := make(chan string, 1)
		dial := c.dialer(func(ctx context.Context, _, address string) (net.Conn, error) {
			switch address {
			case "[2001:db8::1]:80", "[2001:db8::2]:80":
				<-ctx.Done() // connects just too late
			case "192.0.2.1:80":
				return nil, errRefused
			}
			return fakeConn{to: address, closed: closed}, nil
		})
		for _, ips := range [][]string{{"2001:db8::1", "2001:db8::2", "192.0.2.2"}, {"192.0.2.1", "2001:db8::1", "192.0.2.2"}} {
			s.set(0, nil, ips...)
			began := time.Now()
			conn, err := dial(t.Context(), "tcp", "node:80")
			if err != nil || conn.(fakeConn).to != "192.0.2.2:80" || time.Since(began) != nextAddressAfter {
				t.Fatalf("%v: %v, %v after %v", ips, conn, err, time.Since(began))
			}
			if spare := <-closed; spare != "[2001:db8::1]:80" {
				t.Errorf("%v: closed %s", ips, spare)
			}
		}
		s.set(0, nil, "192.0.2.1")
		if _, err := dial(t.Context(), "tcp", "node:80"); !errors.Is(err, errRefused) {
			t.Errorf("have %v", err)
		}
	})
}
