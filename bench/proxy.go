package main

import (
	"bytes"
	"io"
	"strings"
	"sync/atomic"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/faultproxy"
)

// proxy stands between clients and a TCP server. It adds a delay to each round trip, and counts the server's bytes and
// PostgreSQL's round trips.
type proxy struct {
	server, address string
	trips           atomic.Int64
	received        byteCounter
}

// startProxy starts a proxy that runs until the row ends.
func (b *bench) startProxy(server string, delay time.Duration) *proxy {
	network := value(faultproxy.New(server))
	b.cleanup = append(b.cleanup, network.Close)
	p := &proxy{server: server, address: network.Address()}
	network.DelayEach(delay, 0) // a timer in each direction would be late twice
	network.TapAnswers(func() io.Writer { return io.MultiWriter(&p.received, &tripCounter{trips: &p.trips}) })
	return p
}

// route returns a URL that leads through the proxy.
func (p *proxy) route(url string) string { return strings.Replace(url, p.server, p.address, 1) }

// count returns the round trips of f, and of the work that it leaves for the next half second. It first waits as long for
// earlier work to end.
func (p *proxy) count(f func()) float64 {
	const aftermath = 500 * time.Millisecond
	time.Sleep(aftermath)
	before := p.trips.Load()
	f()
	time.Sleep(aftermath)
	return float64(p.trips.Load() - before)
}

// byteCounter counts the bytes that are written to it.
type byteCounter struct{ atomic.Int64 }

func (c *byteCounter) Write(data []byte) (int, error) {
	c.Add(int64(len(data)))
	return len(data), nil
}

// readyForQuery begins the message with which PostgreSQL ends each round trip.
const readyForQuery = "Z\x00\x00\x00\x05"

// tripCounter counts the round trips in what a server sends over one connection without TLS.
type tripCounter struct {
	trips *atomic.Int64
	tail  []byte // may hold the beginning of a message
}

func (c *tripCounter) Write(data []byte) (int, error) {
	c.tail = append(c.tail, data...)
	c.trips.Add(int64(bytes.Count(c.tail, []byte(readyForQuery))))
	c.tail = append(c.tail[:0], c.tail[max(0, len(c.tail)-len(readyForQuery)+1):]...)
	return len(data), nil
}
