package quietconn

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"
	"time"
)

func pair(t *testing.T) (wrapped net.Conn, peer *net.TCPConn) {
	t.Helper()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	if peer, err = l.AcceptTCP(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _, _ = c.Close(), peer.Close() })
	return Wrap(c), peer
}

func TestAWriteLargerThanTheSocketBuffersArrivesWhole(t *testing.T) {
	c, peer := pair(t)
	want := make([]byte, 16<<20)
	_, _ = rand.NewChaCha8([32]byte{}).Read(want)
	written := make(chan error)
	go func() {
		_, err := io.Copy(c, bytes.NewReader(want))
		written <- errors.Join(err, c.Close())
	}()
	got, err := io.ReadAll(Wrap(peer))
	if err := errors.Join(err, <-written); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %d of %d bytes, or other ones: %v", len(got), len(want), err)
	}
}

func TestErrorsAreThoseOfPackageNet(t *testing.T) {
	for name, tc := range map[string]struct {
		fault func(net.Conn, *net.TCPConn) error
		want  error // nil: it depends on the platform
	}{
		"deadline": {func(c net.Conn, _ *net.TCPConn) error { return c.SetDeadline(time.Unix(1, 0)) }, os.ErrDeadlineExceeded},
		"closed":   {func(c net.Conn, _ *net.TCPConn) error { return c.Close() }, net.ErrClosed},
		"reset":    {func(_ net.Conn, peer *net.TCPConn) error { return errors.Join(peer.SetLinger(0), peer.Close()) }, nil},
	} {
		c, peer := pair(t)
		if err := tc.fault(c, peer); err != nil {
			t.Fatal(err)
		}
		_, readErr := c.Read(make([]byte, 1))
		_, writeErr := c.Write(make([]byte, 1))
		for op, err := range map[string]error{"read": readErr, "write": writeErr} {
			got, ok := errors.AsType[*net.OpError](err)
			if !ok || got.Op != op || got.Addr == nil || got.Timeout() != (name == "deadline") || tc.want != nil && !errors.Is(err, tc.want) {
				t.Errorf("%s, %s: got %v", name, op, err)
			}
		}
	}
}

func TestEmptyBuffers(t *testing.T) {
	c, _ := pair(t)
	_, readErr := c.Read(nil)
	_, writeErr := c.Write(nil)
	if err := errors.Join(readErr, writeErr); err != nil {
		t.Error(err)
	}
}
