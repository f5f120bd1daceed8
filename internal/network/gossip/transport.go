package gossip

import (
	"bufio"
	"context"
	"encoding/binary"
	"fmt"
	"net"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	listener "github.com/omnirelay/leadership/internal/network/transport"
)

const (
	maxPacket  = 64 << 10 // bytes of one packet
	maxStream  = 2 << 20  // bytes of one full exchange; memberlist would take 20 MB of each stranger
	maxStreams = 32       // connections of strangers at once
	receiveBuf = 1 << 20  // bytes the kernel may keep until they are read
	// streamTimeout bounds one full exchange.
	streamTimeout = 5 * time.Second
)

// What memberlist writes in front of its messages: a label, and in front of what is encrypted a
// byte for how.
const (
	labelMark      = 244
	encryptedMark  = 10    // in front of an encrypted stream, and four bytes of length behind it
	versionPadded  = 0     // AES-GCM with padding, which only versions older than ours write
	versionPlain   = 1     // AES-GCM without padding
	packetOverhead = 2 + 2 // in front of the label, and of the messages of a packet
	gcmOverhead    = 1 + 12 + 16
)

// transport is a memberlist.Transport: packets on UDP, full exchanges on TCP, at one port.
// memberlist's own accepts any number of connections, and passes on what makes it panic:
// encrypted messages with wrong padding or with nothing in them, which whoever has a key can make.
// A wrapper that stops those is longer than this file, and spends five times as long on a stranger's
// datagram, since memberlist allocates 64 KiB for each (v0.7.0).
type transport struct {
	udp       *net.UDPConn
	tcp       net.Listener
	advertise netip.AddrPort
	encrypted bool
	counts    *counts
	stirred   chan<- struct{} // signalled when anything arrives

	inbound atomic.Int32 // accepted connections that memberlist has not closed
	packets chan *memberlist.Packet
	streams chan net.Conn
	context context.Context // ends with the transport
	end     context.CancelFunc
}

// listen takes one port on TCP and UDP. With port 0 it looks for one that is free on both. Without a valid
// advertise, it announces the listener's own address.
func listen(address string, advertise netip.AddrPort, encrypted bool, c *counts, stirred chan<- struct{}) (*transport, error) {
	t := &transport{encrypted: encrypted, counts: c, stirred: stirred, packets: make(chan *memberlist.Packet), streams: make(chan net.Conn)}
	t.context, t.end = context.WithCancel(context.Background())
	both, err := listener.ListenDual(address)
	if err != nil {
		return nil, fmt.Errorf("listen %q: %w", address, err)
	}
	// Who has the key shows only to memberlist: all are strangers here, and share the places.
	t.udp, t.tcp = both.UDP, listener.Limit(both.TCP, listener.Limits{Strangers: maxStreams, HandshakeTimeout: streamTimeout})
	_ = t.udp.SetReadBuffer(receiveBuf) // as much as the kernel allows
	if t.advertise = advertise; !advertise.IsValid() {
		at := both.TCP.Addr().(*net.TCPAddr).AddrPort()
		t.advertise = netip.AddrPortFrom(at.Addr().Unmap(), at.Port())
	}
	go t.receive()
	go t.accept()
	return t, nil
}

// checkPort reports why listen would fail.
func checkPort(address string) error {
	both, err := listener.ListenDual(address)
	if err != nil {
		return fmt.Errorf("listen %q: %w", address, err)
	}
	return both.Close()
}

func (t *transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.advertise.Addr().AsSlice(), int(t.advertise.Port()), nil
}

func (t *transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := netip.ParseAddrPort(addr) // never a name: a lookup would hold up what waits behind it
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.udp.WriteToUDPAddrPort(b, to)
	t.sent(len(b))
	return time.Now(), err
}

func (t *transport) PacketCh() <-chan *memberlist.Packet { return t.packets }

func (t *transport) StreamCh() <-chan net.Conn { return t.streams }

func (t *transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	conn, err := (&net.Dialer{Timeout: timeout}).DialContext(t.context, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return t.stream(conn), nil
}

// Shutdown ends everything, connections under way among it.
func (t *transport) Shutdown() error {
	t.end()
	_ = t.tcp.Close()
	_ = t.udp.Close()
	return nil
}

func (t *transport) sent(n int) {
	t.counts.change(func(s *Stats) { s.SentBytes += uint64(n); s.SentPackets++ })
}

func (t *transport) received(n int) {
	t.counts.change(func(s *Stats) { s.ReceivedBytes += uint64(n); s.ReceivedPackets++ })
	signal(t.stirred)
}

// receive hands packets to memberlist.
func (t *transport) receive() {
	buf := make([]byte, maxPacket)
	for t.context.Err() == nil {
		n, from, err := t.udp.ReadFromUDPAddrPort(buf)
		if err != nil {
			continue // what an earlier packet met, such as a port that is closed
		}
		t.received(n)
		if body, _, _ := memberlist.RemoveLabelHeaderFromPacket(buf[:n]); t.encrypted && len(body) > 0 && body[0] == versionPadded {
			t.counts.change(func(s *Stats) { s.Refused.Malformed++ })
			continue
		}
		select {
		case t.packets <- &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: net.UDPAddrFromAddrPort(from), Timestamp: time.Now()}:
		case <-t.context.Done():
		}
	}
}

// accept hands connections to memberlist.
func (t *transport) accept() {
	for t.context.Err() == nil {
		wasFull := t.inbound.Load() >= maxStreams
		conn, err := t.tcp.Accept()
		if err != nil {
			sleep(t.context, 100*time.Millisecond) // out of descriptors, for one
			continue
		}
		// Accept has closed the displaced connection, which may or may not have been subtracted yet.
		if n := t.inbound.Add(1); n > maxStreams || wasFull && n == maxStreams {
			t.counts.change(func(s *Stats) { s.Refused.Busy++ })
		}
		s := t.stream(conn)
		s.inbound = true
		go t.offer(s)
	}
}

// offer hands a connection to memberlist once it has sent something. memberlist would warn of a TCP health check.
func (t *transport) offer(s *stream) {
	if _, err := s.reader.Peek(1); err != nil { // the listener closes a connection that stays silent
		_ = s.Close()
		return
	}
	select {
	case t.streams <- s:
	case <-t.context.Done():
	}
}

// stream is a connection that counts its bytes and ends with the transport.
type stream struct {
	net.Conn
	reader  *bufio.Reader
	looked  bool // at how it begins
	inbound bool
	of      *transport
	forget  func() bool
}

func (t *transport) stream(conn net.Conn) *stream {
	return &stream{Conn: conn, reader: bufio.NewReader(conn), of: t, forget: context.AfterFunc(t.context, func() { _ = conn.Close() })}
}

func (s *stream) Read(b []byte) (int, error) {
	if !s.looked {
		if err := s.look(); err != nil {
			return 0, err
		}
		s.looked = true
	}
	n, err := s.reader.Read(b)
	s.of.received(n)
	return n, err
}

// look refuses an encrypted message that memberlist must not see. Whoever is called has a label
// in front of it, who answers has none.
func (s *stream) look() error {
	start := 0
	head, err := s.reader.Peek(1)
	if err == nil && head[0] == labelMark {
		if head, err = s.reader.Peek(2); err == nil {
			start = 2 + int(head[1])
			head, err = s.reader.Peek(start + 1)
		}
	}
	if err != nil || head[start] != encryptedMark {
		return err
	}
	if head, err = s.reader.Peek(start + 6); err != nil {
		return err
	}
	length, version := binary.BigEndian.Uint32(head[start+1:]), head[start+5]
	if version != versionPlain || length <= gcmOverhead || length > maxStream {
		return fmt.Errorf("an encrypted message of %d bytes in version %d is refused", length, version)
	}
	return nil
}

func (s *stream) Write(b []byte) (int, error) {
	n, err := s.Conn.Write(b)
	s.of.sent(n)
	return n, err
}

func (s *stream) Close() error {
	if s.forget() && s.inbound {
		s.of.inbound.Add(-1)
	}
	return s.Conn.Close()
}
