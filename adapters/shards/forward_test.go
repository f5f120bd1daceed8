package shards_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/omnirelay/leadership/adapters/client"
	"github.com/omnirelay/leadership/adapters/shards"
	"github.com/omnirelay/leadership/internal/testkit/virtual"
	"github.com/omnirelay/leadership/leadershiptest"
)

// startEchoes starts the workers "owner" and "other", which both serve echo. The result sends raw bytes to one.
func startEchoes(t *testing.T, echo http.HandlerFunc) (send func(worker, request string) string) {
	cluster := leadershiptest.Start(t, leadershiptest.Options{})
	for _, name := range []string{"owner", "other"} {
		c := cluster.Member(client.Options{MemberID: name, Address: name + ":80"})
		set, err := shards.Open(t.Context(), c, "orders", 1)
		if err != nil {
			t.Fatal(err)
		}
		server := &http.Server{Handler: set.Handler(func(*http.Request) string { return "" }, cluster.Transport(name), echo)}
		t.Cleanup(func() { _ = server.Close() })
		listener := cluster.Listen(name + ":80")
		go func() { _ = server.Serve(listener) }()
		if name == "owner" {
			go func() { _ = set.Run(t.Context(), shards.Callbacks{}) }()
			cluster.AwaitLeader(set.Scope(0), c)
		}
	}
	return func(worker, request string) string {
		conn, err := cluster.Dial(t.Context(), "caller", worker+":80")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
		fmt.Fprint(conn, strings.ReplaceAll(request, "\n", "\r\n"))
		answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatal(err)
		}
		defer answer.Body.Close()
		seen, err := io.ReadAll(answer.Body)
		if err != nil || answer.StatusCode != http.StatusOK {
			t.Fatalf("%s answers %q with %s: %s, %v", worker, request, answer.Status, seen, err)
		}
		return string(seen)
	}
}

// echoRequest describes a request. It lists the addresses that the request has come through, without that of the other worker.
func echoRequest(w http.ResponseWriter, r *http.Request) {
	peer, _, _ := net.SplitHostPort(r.RemoteAddr)
	path := strings.TrimSuffix(strings.Join(append(r.Header["X-Forwarded-For"], peer), ", "), ", other")
	r.Header.Del("X-Forwarded-For")
	body, err := io.ReadAll(r.Body)
	fmt.Fprintln(w, path, r.Method, r.Host, r.RequestURI, r.URL, r.Header, r.ContentLength, string(body), err, r.Trailer)
}

func TestTheHandlerSeesTheSameRequestThroughEveryWorker(t *testing.T) {
	const host = " HTTP/1.1\nHost: shop.example\n"
	const ingress = host + "X-Forwarded-For: 192.0.2.1\n"
	virtual.Test(t, func(t *testing.T) {
		send := startEchoes(t, echoRequest)
		for name, request := range map[string]string{
			"all of an ingress's headers": "GET /" + ingress + "X-Forwarded-Proto: https\nX-Forwarded-Host: www.example\n" +
				"X-Forwarded-Port: 443\nX-Real-Ip: 192.0.2.1\nForwarded: for=192.0.2.1;proto=https\n\n",
			"no ingress":          "GET /" + host + "\n",
			"two proxies":         "GET /" + ingress + "X-Forwarded-For: 192.0.2.2\nForwarded: for=a\nForwarded: for=b\n\n",
			"only the address":    "GET /" + ingress + "\n",
			"only the scheme":     "GET /" + host + "X-Forwarded-Proto: https\n\n",
			"only Forwarded":      "GET /" + host + "Forwarded: proto=https\n\n",
			"a browser's headers": "GET /" + ingress + "Accept-Encoding: gzip\nUser-Agent: browser\nCookie: a=1\nAuthorization: Bearer b\n\n",
			"an unusual query":    "GET /?b=1;a=%zz&&c" + ingress + "\n",
			"an empty query":      "GET /?" + ingress + "\n",
			"an escaped path":     "GET //a%2fb/../%41" + ingress + "\n",
			"an unescaped path":   "GET /a%2Fb|é?c" + ingress + "\n",
			"a body":              "POST /" + ingress + "Content-Length: 2\n\nhi",
			"a trailer":           "POST /" + ingress + "Transfer-Encoding: chunked\nTrailer: Digest\n\n2\nhi\n0\nDigest: 7\n\n",
		} {
			if direct, forwarded := send("owner", request), send("other", request); direct != forwarded {
				t.Errorf("%s: the handler sees\n%sand after a hop\n%s", name, direct, forwarded)
			}
		}
	})
}

// A handler that trusts only its workers reads the last address, so no header of the caller may replace or suppress it.
func TestAHopAppendsItsCallersAddress(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		send := startEchoes(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprint(w, r.Header["X-Forwarded-For"]) })
		for headers, want := range map[string]string{
			"":                             "[caller]",
			"X-Forwarded-Proto: https\n":   "[caller]",
			"Forwarded: for=192.0.2.1\n":   "[caller]",
			"X-Forwarded-For: 192.0.2.1\n": "[192.0.2.1, caller]",
			"X-Forwarded-For: a\nX-Forwarded-For: b\n": "[a, b, caller]",
		} {
			if got := send("other", "GET / HTTP/1.1\nHost: shop.example\n"+headers+"\n"); got != want {
				t.Errorf("with %q, X-Forwarded-For is %s, want %s", headers, got, want)
			}
		}
	})
}
