package transport

import (
	"net"
	"net/http"
	"strconv"
	"strings"
	"testing"
)

func TestListenDualTakesOnePort(t *testing.T) {
	d, err := ListenDual("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	if d.Addr() != d.UDP.LocalAddr().String() || !strings.HasSuffix(d.Addr(), ":"+strconv.Itoa(d.Port())) || d.Port() == 0 {
		t.Errorf("TCP %s, UDP %s, port %d", d.Addr(), d.UDP.LocalAddr(), d.Port())
	}
	if _, err := ListenDual(d.Addr()); err == nil {
		t.Error("the same port twice")
	}
	if err := d.TCP.Close(); err != nil {
		t.Fatal(err)
	}
	if _, err := ListenDual(d.Addr()); err == nil { // free on TCP alone
		t.Error("a port that is taken on UDP")
	}
	tcp, err := net.Listen("tcp", d.Addr())
	if err != nil {
		t.Fatalf("the attempt kept the TCP port: %v", err)
	}
	_ = tcp.Close()
	if err := d.Close(); err != nil {
		t.Errorf("closing what is closed: %v", err)
	}
	if _, err := ListenDual("nowhere"); err == nil || !strings.Contains(err.Error(), "want host:port") {
		t.Errorf("have %v", err)
	}
}

// TestAFrontWithoutUDP offers no HTTP/3.
func TestAFrontWithoutUDP(t *testing.T) {
	s := newSite(t)
	var err error
	s.web = NewWebFront(&http.Server{Handler: okHandler, ReadHeaderTimeout: patience}, s.options(Limits{}))
	d, err := ListenTCP("127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s.address = d.Addr()
	go func() { s.served <- s.web.Serve(d) }()
	t.Cleanup(s.stop)
	client := &http.Client{Transport: s.plainClient(HTTP2)}
	if header, body := get(t, client, "https://"+s.address); body != HTTP2 || header.Get("Alt-Svc") != "" {
		t.Errorf("over %s, Alt-Svc %q", body, header.Get("Alt-Svc"))
	}
}
