package virtual

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"time"

	"google.golang.org/grpc"
)

// Network connects the machines of one test. A machine is identified by the host part of an address.
type Network struct {
	// Buffer is about how many writes a connection holds in each direction before the writer blocks. Change it only before the
	// first connection is made.
	Buffer int

	mu        sync.Mutex
	listeners map[string]*listener
	cut       map[string]cut // by machine
	latency   time.Duration  // how long anything is under way
	dialled   int
	carrying  sync.WaitGroup
	life      context.Context
	stop      context.CancelFunc
}

type cut struct {
	healed chan struct{} // closed by Heal
	hears  bool          // what others send arrives
}

// NewNetwork returns a network with the given one-way delay. The caller must call [Network.Close].
func NewNetwork(latency time.Duration) *Network {
	n := &Network{Buffer: 1 << 10, listeners: map[string]*listener{}, cut: map[string]cut{}, latency: latency}
	n.life, n.stop = context.WithCancel(context.Background())
	return n
}

// Cut blocks all traffic to and from a machine until [Network.Heal]. Connections stay open and their data arrives
// later, as when TCP retransmits lost packets.
func (n *Network) Cut(machine string) { n.interrupt(machine, false) }

// Mute is like [Network.Cut], but blocks only what the machine sends.
func (n *Network) Mute(machine string) { n.interrupt(machine, true) }

func (n *Network) interrupt(machine string, hears bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if before, ok := n.cut[machine]; ok {
		close(before.healed) // what waits for it looks again
	}
	n.cut[machine] = cut{make(chan struct{}), hears}
}

// Heal undoes [Network.Cut] and [Network.Mute].
func (n *Network) Heal(machine string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c, ok := n.cut[machine]; ok {
		close(c.healed)
		delete(n.cut, machine)
	}
}

// Interrupted returns the machines that are cut off or muted, sorted by name.
func (n *Network) Interrupted() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Sorted(maps.Keys(n.cut))
}

// Close closes every listener and connection, and waits until no data is in flight.
func (n *Network) Close() {
	n.stop()
	n.carrying.Wait()
}

// Blocked returns nil if one machine reaches another. Otherwise it returns a channel that is closed when that may have changed.
func (n *Network) Blocked(from, to string) <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if c := n.cut[from]; c.healed != nil {
		return c.healed
	}
	if c := n.cut[to]; !c.hears {
		return c.healed
	}
	return nil
}

// await waits until a machine reaches another.
func (n *Network) await(ctx context.Context, from, to string) error {
	for {
		healed := n.Blocked(from, to)
		if healed == nil {
			return nil
		}
		select {
		case <-healed:
		case <-n.life.Done():
			return net.ErrClosed
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// Listen returns a listener for an address such as "alice:80". It is closed with the network.
func (n *Network) Listen(address string) net.Listener {
	l := &listener{address: address, conns: make(chan net.Conn), closed: make(chan struct{})}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[address] = l
	context.AfterFunc(n.life, func() { _ = l.Close() })
	return l
}

// Dial connects the machine from to an address.
func (n *Network) Dial(ctx context.Context, from, address string) (net.Conn, error) {
	to, _, err := net.SplitHostPort(address)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(n.await(ctx, from, to), n.await(ctx, to, from)); err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listeners[address]
	n.dialled++
	source := endpoint(net.JoinHostPort(from, strconv.Itoa(1+n.dialled%math.MaxUint16))) // servers tell connections apart by it
	n.mu.Unlock()
	if l == nil || n.life.Err() != nil {
		return nil, fmt.Errorf("%s: connection refused", address)
	}
	near, out := net.Pipe()
	in, far := net.Pipe()
	select {
	case <-ctx.Done():
		return nil, ctx.Err()
	case <-l.closed:
		return nil, fmt.Errorf("%s: connection refused", address)
	case l.conns <- &conn{far, source}:
	}
	n.carrying.Go(func() { n.carry(from, to, out, in) })
	n.carrying.Go(func() { n.carry(to, from, in, out) })
	return &conn{near, endpoint(address)}, nil
}

// Transport returns an HTTP transport that sends requests from the machine from.
func (n *Network) Transport(from string) *http.Transport {
	return &http.Transport{DialContext: func(ctx context.Context, _, address string) (net.Conn, error) { return n.Dial(ctx, from, address) }}
}

// DialOption makes a gRPC client connect from the machine from.
func (n *Network) DialOption(from string) grpc.DialOption {
	return grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return n.Dial(ctx, from, address) })
}

// carry takes what one end writes to the other, and at last its end.
func (n *Network) carry(from, to string, out, in net.Conn) {
	type packet struct {
		data []byte
		due  time.Time
	}
	defer context.AfterFunc(n.life, func() { _, _ = out.Close(), in.Close() })()
	flying := make(chan packet, n.Buffer)
	go func() {
		defer close(flying)
		for buffer := make([]byte, 64<<10); ; {
			k, err := out.Read(buffer)
			if err != nil {
				return
			}
			flying <- packet{slices.Clone(buffer[:k]), time.Now().Add(n.latency)}
		}
	}()
	for p := range flying {
		time.Sleep(time.Until(p.due))
		_ = n.await(context.Background(), from, to)
		_, _ = in.Write(p.data) // to an end that was closed: the other one will read so
	}
	_ = n.await(context.Background(), from, to)
	_ = in.Close()
}

type listener struct {
	address string
	conns   chan net.Conn
	closed  chan struct{}
	once    sync.Once
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *listener) Addr() net.Addr { return endpoint(l.address) }

// conn knows whom it leads to.
type conn struct {
	net.Conn
	remote endpoint
}

func (c *conn) RemoteAddr() net.Addr { return c.remote }

type endpoint string

func (endpoint) Network() string  { return "tcp" }
func (e endpoint) String() string { return string(e) }
