package api

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/omnirelay/leadership/internal/network/transport"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/wire/controlpb"
)

const leasesPath = "/apis/coordination.k8s.io/v1/namespaces/default/leases"

// shortWrites makes the time for an answer shorter than the time for a body.
func shortWrites(o *settings) { o.WriteTimeout = 100 * time.Millisecond }

// stall sends the start of a request over HTTP/1.1, and returns the final status. The node must close the connection in time.
func (st *site) stall(request string) int {
	st.t.Helper()
	plain, err := st.dialTCP(st.t.Context(), "tcp", strings.TrimPrefix(st.url, "https://"))
	if err != nil {
		st.t.Fatal(err)
	}
	conn := tls.Client(plain, &tls.Config{
		RootCAs: st.Roots(), ServerName: "node-1", NextProtos: []string{"http/1.1"},
		Certificates: []tls.Certificate{st.Pair(st.Authority.IssueClient(transport.RoleAdmin))},
	})
	defer func() { _ = conn.Close() }()
	_ = conn.SetDeadline(time.Now().Add(readTimeout + time.Second))
	go func() { _, _ = io.WriteString(conn, request) }() // the node need not read all of it
	answers, status := bufio.NewReader(conn), http.StatusContinue
	for status == http.StatusContinue {
		answer, err := http.ReadResponse(answers, nil)
		if err != nil {
			st.t.Errorf("%.150q has no answer: %v", request, err)
			return 0
		}
		status = answer.StatusCode
		_, _ = io.Copy(io.Discard, answer.Body) // the next read sees a failure
		_ = answer.Body.Close()
	}
	if _, err := answers.ReadByte(); err != io.EOF {
		st.t.Errorf("after %.150q, the connection stays open: %v", request, err)
	}
	return status
}

func TestAStalledBodyGetsAnAnswerAndLosesItsConnection(t *testing.T) {
	const json = " HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\n"
	virtual.Test(t, func(t *testing.T) {
		st := newSite(t, shortWrites, func(o *settings) { o.web.MaxBody = 200 })
		heads := map[string]int{
			"POST " + leasesPath + json:          http.StatusRequestTimeout,
			"PUT " + leasesPath + "/a" + json:    http.StatusRequestTimeout,
			"PATCH " + leasesPath + "/a" + json:  http.StatusRequestTimeout,
			"DELETE " + leasesPath + "/a" + json: http.StatusRequestTimeout,

			"GET /control/leaders" + json:                    http.StatusRequestEntityTooLarge,
			"POST /nowhere" + json:                           http.StatusNotFound,
			"POST /control/transfer?a=b" + json:              http.StatusBadRequest,
			"POST /control/transfer HTTP/1.1\r\nHost: x\r\n": http.StatusUnsupportedMediaType,

			"POST /control/transfer" + json + "Long: " + strings.Repeat("x", 17<<10) + "\r\n": http.StatusRequestHeaderFieldsTooLarge,
		}
		for _, rt := range st.server.routes() {
			if rt.method == http.MethodPost {
				heads["POST "+strings.NewReplacer("{", "", "}", "").Replace(rt.path)+json] = http.StatusRequestTimeout
			}
		}
		want := func(status int, request string) {
			if got := st.stall(request); got != status {
				t.Errorf("%.150q: got %d, want %d", request, got, status)
			}
		}
		for head, status := range heads {
			want(status, head+"Content-Length: 100\r\n\r\n{")
			if status != http.StatusRequestTimeout || strings.Contains(head, "transfer") || strings.Contains(head, leasesPath) {
				want(status, head+"Transfer-Encoding: chunked\r\n\r\n1\r\n{\r\n")
				want(status, head+"Expect: 100-continue\r\nContent-Length: 100\r\n\r\n")
			}
		}
		want(http.StatusExpectationFailed, "POST /control/transfer"+json+"Expect: more\r\nContent-Length: 100\r\n\r\n")
		want(http.StatusRequestEntityTooLarge, fmt.Sprintf("POST /control/transfer%sContent-Length: 400\r\n\r\n%300s", json, "{"))
	})
}

func TestAStalledBodyGets408OverEachProtocol(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		st := newSiteFor(t, protocol, shortWrites)
		c := st.client(protocol, st.Pair(st.Authority.IssueClient(transport.RoleAdmin)))
		for _, path := range []string{"/control/transfer", leasesPath} {
			body, stalled := io.Pipe()
			go func() { _, _ = io.WriteString(stalled, "{") }()
			began := time.Now()
			resp, text := st.do(c, "POST", path, map[string]string{"Content-Type": "application/json"}, body)
			if took := time.Since(began); resp.StatusCode != http.StatusRequestTimeout || took.Round(time.Second) != readTimeout {
				t.Errorf("%s: got %d %s after %v", path, resp.StatusCode, text, took)
			}
			_ = stalled.Close()
		}
	})
}

func TestALongCallOutlastsTheReadTimeout(t *testing.T) {
	overEach(t, func(t *testing.T, protocol string) {
		st := newSiteFor(t, protocol)
		st.service.answer(func(ctx context.Context, request proto.Message) (proto.Message, error) {
			select {
			case <-ctx.Done():
				return nil, ctx.Err()
			case <-time.After(3 * readTimeout):
			}
			if _, is := request.(*controlpb.TransferRequest); is {
				return &controlpb.TransferResponse{}, nil
			}
			return &controlpb.ListSessionsResponse{}, nil
		})
		c := st.client(protocol, st.Pair(st.Authority.IssueClient(transport.RoleAdmin)))
		for _, call := range [][3]string{{"GET", "/control/sessions"}, {"POST", "/control/transfer"}, {"POST", "/control/transfer", "{}"}} {
			resp, text := st.do(c, call[0], call[1], map[string]string{"Content-Type": "application/json"}, strings.NewReader(call[2]))
			if resp.StatusCode != http.StatusOK {
				t.Errorf("%q: got %d %s", call, resp.StatusCode, text)
			}
		}
	})
}
