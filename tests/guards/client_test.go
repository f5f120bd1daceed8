//go:build setup

package guards_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/poll"
)

// These are the ends of a request's header, with its body.
const (
	wholeBody   = "Content-Length: 4\r\n\r\nbody"
	halfBody    = "Content-Length: 8\r\n\r\nbody"
	halfChunked = "Transfer-Encoding: chunked\r\n\r\n4\r\nbody\r\n"
)

// trial is one check, on a scope of its own. The former leader has fence 7 and calls first. Its successors call second.
type trial struct {
	*testing.T
	first, second server
	style, scope  string
}

var scopes atomic.Int64

func newTrial(t *testing.T, first, second server, style string) trial {
	return trial{T: t, first: first, second: second, style: style, scope: fmt.Sprint("s", scopes.Add(1))}
}

func (c trial) under(fence any) string {
	return fmt.Sprintf("Leadership-Scope: %s\r\nLeadership-Fence: %v\r\n", c.scope, fence)
}

// send writes a request to a new connection, and reads nothing.
func (c trial) send(to server, action, rest string) *net.TCPConn {
	conn, err := net.Dial("tcp", to.address)
	check(c.T, err)
	c.Cleanup(func() { _ = conn.Close() })
	check(c.T, conn.SetDeadline(time.Now().Add(2*poll.Limit)))
	_, err = fmt.Fprintf(conn, "POST /%s/%s/%s HTTP/1.1\r\nHost: guarded\r\nContent-Type: text/plain\r\n%s", c.style, action, c.scope, rest)
	check(c.T, err)
	return conn.(*net.TCPConn)
}

type answer struct {
	status int // 0 if the connection ended without a response
	header http.Header
	body   []byte
}

// receive reads a whole response and closes the connection.
func receive(conn net.Conn) answer {
	defer func() { _ = conn.Close() }()
	response, err := http.ReadResponse(bufio.NewReader(conn), nil)
	if err != nil {
		return answer{}
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // the status is what counts
	return answer{response.StatusCode, response.Header, body}
}

func (c trial) write(to server, fence int) answer {
	return receive(c.send(to, "write", c.under(fence)+wholeBody))
}

// expect writes as a leader does, which retries after status 503.
func (c trial) expect(status int, to server, fence int) {
	c.Helper()
	var got answer
	poll.Until(c, fmt.Sprint("an answer other than 503 for fence ", fence), func() bool {
		got = c.write(to, fence)
		return got.status != http.StatusServiceUnavailable
	})
	if got.status != status {
		c.Fatalf("fence %d got status %d, want %d: %s", fence, got.status, status, got.body)
	}
}

// begin sends the former leader's request, and waits until the application has recorded the event. If that is "begun", the write
// does not end before release is called.
func (c trial) begin(action, body, event string) *net.TCPConn {
	c.Helper()
	c.expect(http.StatusOK, c.first, 7) // this saves the mark, so that a slow disk cannot cause a 503 below
	check(c.T, os.Remove(c.file("log")))
	if event == "begun" {
		check(c.T, os.WriteFile(c.file("hold7"), nil, 0o600))
		c.Cleanup(c.release)
	}
	conn := c.send(c.first, action, c.under(7)+body)
	poll.UntilNil(c, "the former leader's request", func() error { return find(c.file("log"), event+" 7") })
	return conn
}

func (c trial) release() { _ = os.Remove(c.file("hold7")) }

func (c trial) file(extension string) string {
	return filepath.Join(c.first.dir, c.scope+"."+extension)
}

func (c trial) expectWrites(want ...string) {
	c.Helper()
	log, err := os.ReadFile(c.file("log"))
	check(c.T, err)
	if got := regexp.MustCompile(`wrote \d+`).FindAllString(string(log), -1); !slices.Equal(got, want) {
		c.Errorf("the effects are %q, want %q", got, want)
	}
}

func find(path, line string) error {
	log, err := os.ReadFile(path)
	if err == nil && !strings.Contains(string(log), line+"\n") {
		return fmt.Errorf("%q is not in %q", line, log)
	}
	return err
}
