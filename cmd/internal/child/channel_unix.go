//go:build unix

package child

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"syscall"

	"github.com/omnirelay/leadership/internal/member/witness"
	"github.com/omnirelay/leadership/internal/system/buildinfo"
)

const (
	// With overSockets, the parent passes a socket for each HTTP/1.1 connection. Node.js cannot pass sockets, so with
	// overStream, descriptor 3 carries one HTTP/2 connection. An incompatible change needs new names.
	overSockets = "sockets-1"
	overStream  = "stream-1"

	quit = 'q' // the parent asks this process to close its stores and exit

	streamDescriptor = 3
	maxGreeting      = 128 // bytes
)

// channel is the socket on standard input. It is a [net.Listener] for the connections that the parent hands over.
type channel struct {
	*net.UnixConn
	stream net.Conn // the connection of overStream, until it is accepted
	quits  bool
}

func openChannel(withStream bool) (*channel, error) {
	conn, err := net.FileConn(os.Stdin)
	control, isUnix := conn.(*net.UnixConn)
	if err != nil || !isUnix {
		return nil, errors.New("standard input is not a Unix socket; only the Python and Node.js packages start this program")
	}
	c := &channel{UnixConn: control}
	if withStream {
		c.stream, err = connectionAt(streamDescriptor)
	}
	return c, err
}

func connectionAt(descriptor int) (net.Conn, error) {
	file := os.NewFile(uintptr(descriptor), "connection")
	defer file.Close()
	return net.FileConn(file)
}

// greet reads the line of the witness protocol, and answers it. The parent passes no socket before that answer.
func (c *channel) greet() (key witness.Key, pid int, err error) {
	line, err := bufio.NewReader(io.LimitReader(c, maxGreeting)).ReadString('\n')
	if err != nil {
		return "", 0, fmt.Errorf("cannot read the package's greeting: %w", err)
	}
	if _, err := fmt.Sscanf(line, "watch %s %d\n", &key, &pid); err != nil || !witness.ValidKey(string(key)) {
		return "", 0, errors.New("invalid greeting; want watch KEY PID")
	}
	_, _ = fmt.Fprintf(c, "ok %s\n", buildinfo.Version()) // Accept notices a parent that has exited
	return key, pid, nil
}

// Accept fails once the other end of the channel is closed, or the parent has sent quit.
func (c *channel) Accept() (net.Conn, error) {
	if stream := c.stream; stream != nil {
		c.stream = nil
		return stream, nil
	}
	for order, rights := make([]byte, 1), make([]byte, syscall.CmsgSpace(4)); ; {
		n, size, _, _, err := c.ReadMsgUnix(order, rights)
		if c.quits = order[0] == quit; err != nil || n == 0 || c.quits {
			return nil, net.ErrClosed
		}
		// If this process has run out of descriptors, the parent sees its connection closed and tries again.
		if messages, _ := syscall.ParseSocketControlMessage(rights[:size]); len(messages) == 1 {
			if descriptors, _ := syscall.ParseUnixRights(&messages[0]); len(descriptors) == 1 {
				if conn, err := connectionAt(descriptors[0]); err == nil {
					return conn, nil
				}
			}
		}
	}
}

// Addr is part of [net.Listener].
func (c *channel) Addr() net.Addr { return c.LocalAddr() }
