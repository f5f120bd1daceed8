package page

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

// slowStream is a node whose answers take longer than a request may.
type slowStream struct{}

func (slowStream) RoundTrip(r *http.Request) (*http.Response, error) {
	body, w := io.Pipe()
	go func() {
		time.Sleep(3 * readTimeout)
		_, _ = io.WriteString(w, "late") // the test misses it after a failure
		_ = w.CloseWithError(r.Context().Err())
	}()
	return &http.Response{StatusCode: http.StatusOK, Header: http.Header{}, Body: body, ContentLength: -1}, nil
}

func TestOnlyAStalledRequestIsCut(t *testing.T) {
	const post = "POST /control/transfer HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer key\r\n"
	virtual.Test(t, func(t *testing.T) {
		network := virtual.NewNetwork(time.Millisecond)
		defer network.Close()
		server := newServer(requireKey("key", LocalUsers, Proxy([]string{"127.0.0.1:1"}, nil, nil, func(http.RoundTripper) http.RoundTripper { return slowStream{} })))
		defer func() { _ = server.Close() }()
		listener := network.Listen("page:80")
		go func() { _ = server.Serve(listener) }()
		for request, want := range map[string]string{
			post + "Content-Length: 100\r\n\r\n{":                                                        "408 Request Timeout",
			post + "Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n":                                        "408 Request Timeout",
			post + "Expect: 100-continue\r\nContent-Length: 100\r\n\r\n":                                 "408 Request Timeout",
			post + fmt.Sprintf("Content-Length: %d\r\n\r\n", maxBody+9) + strings.Repeat(" ", maxBody+1): "413 Request Entity Too Large",
			"POST /control/transfer HTTP/1.1\r\nHost: localhost\r\nContent-Length: 100\r\n\r\n{":         "403 Forbidden",

			post + "Connection: close\r\nContent-Length: 2\r\n\r\n{}":                                 "late",
			"GET /control/events/leadership HTTP/1.1\r\nHost: localhost\r\nConnection: close\r\n\r\n": "late",
		} {
			conn, err := network.Dial(t.Context(), "browser", "page:80")
			if err != nil {
				t.Fatal(err)
			}
			_ = conn.SetDeadline(time.Now().Add(4 * readTimeout))
			go func() { _, _ = io.WriteString(conn, request) }() // the answer shows a failure
			if answer, err := io.ReadAll(conn); err != nil || !strings.Contains(string(answer), want) {
				t.Errorf("%.150q: got %q, %v; want %q and the end of the connection", request, answer, err, want)
			}
			_ = conn.Close()
		}
	})
}
