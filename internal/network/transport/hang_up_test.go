package transport

import (
	"context"
	"io"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/testkit/virtual"
)

type pipeAsTCP struct{ net.Conn }

func (pipeAsTCP) LocalAddr() net.Addr { return &net.TCPAddr{} }

func TestARefusedCallerGetsAMomentToReadWhy(t *testing.T) {
	for name, refuse := range map[string]func(*admitted){
		"in the handshake": func(c *admitted) { _ = c.Close() },
		"in a call": func(c *admitted) {
			c.visitor.noteCall()
			HangUp(context.WithValue(context.Background(), visitorKey{}, c.visitor))
			go func() { _, _ = io.Copy(io.Discard, c); _ = c.Close() }()
		},
	} {
		virtual.Run(t, name, func(t *testing.T) {
			caller, server := net.Pipe()
			a, began := newAdmission(Limits{}.withDefaults()), time.Now()
			c := &admitted{Conn: pipeAsTCP{server}, visitor: a.enter(server.RemoteAddr(), func() { _ = server.Close() })}
			if err := c.awaitTurn(false); err != nil {
				t.Fatal(err)
			}
			refuse(c)
			if _, err := caller.Write([]byte("a request")); err != nil || a.stats().Strangers != 1 {
				t.Errorf("the connection must stay open and counted: %v, %+v", err, a.stats())
			}
			_, _ = io.Copy(io.Discard, caller)
			if synctest.Wait(); time.Since(began) != hangUpAfter || a.stats().Strangers != 0 {
				t.Errorf("it ended after %v with %+v", time.Since(began), a.stats())
			}
		})
	}
}
