package virtual

import (
	"errors"
	"io"
	"net"
	"os"
	"sync"
	"testing"
	"time"
)

// Without the limit of one CPU, this test crashes the race detector in most runs.
func TestTimersThatAreDueFireOnManyGoroutines(t *testing.T) {
	Test(t, func(t *testing.T) {
		began := Clock[time.Duration]{}.Now()
		var all sync.WaitGroup
		for range 8 {
			all.Go(func() {
				for range 20_000 {
					<-time.After(0)
				}
				time.Sleep(time.Hour)
			})
		}
		all.Wait()
		if took := (Clock[time.Duration]{}).Now() - began; began <= 0 || took != time.Hour {
			t.Errorf("the clock began at %d and counted %v, want one hour", began, took)
		}
	})
}

// connect returns both ends of a new connection from machine a to machine b.
func connect(t *testing.T, n *Network) (near, far net.Conn) {
	t.Helper()
	l, accepted := n.Listen("b:1"), make(chan net.Conn)
	go func() {
		c, _ := l.Accept() // the listener is open
		accepted <- c
	}()
	near, err := n.Dial(t.Context(), "a", "b:1")
	if err != nil {
		t.Fatal(err)
	}
	return near, <-accepted
}

func TestDataArrivesAfterTheLatencyOrTheEndOfACut(t *testing.T) {
	Test(t, func(t *testing.T) {
		n := NewNetwork(time.Second)
		defer n.Close()
		near, far := connect(t, n)
		expect := func(want time.Duration) {
			t.Helper()
			began := time.Now()
			_, writeErr := near.Write([]byte("x"))
			_, readErr := io.ReadFull(far, make([]byte, 1))
			if err := errors.Join(writeErr, readErr); err != nil || time.Since(began) != want {
				t.Errorf("the data arrived after %v with %v, want %v", time.Since(began), err, want)
			}
		}
		expect(time.Second)
		n.Mute("b")
		expect(time.Second)
		n.Cut("b")
		time.AfterFunc(time.Minute, func() { n.Heal("b") })
		expect(time.Minute)
	})
}

func TestEachConnectionHasItsOwnSourceAddress(t *testing.T) {
	Test(t, func(t *testing.T) {
		n := NewNetwork(0)
		defer n.Close()
		_, first := connect(t, n)
		_, second := connect(t, n)
		if first.RemoteAddr() == second.RemoteAddr() {
			t.Errorf("both connections come from %v", first.RemoteAddr())
		}
	})
}

func TestAWriterBlocksWhenTheBufferIsFull(t *testing.T) {
	Test(t, func(t *testing.T) {
		n := NewNetwork(0)
		n.Buffer = 4
		defer n.Close()
		near, _ := connect(t, n)
		err := near.SetWriteDeadline(time.Now().Add(time.Second))
		for i := 0; err == nil && i < 2*n.Buffer; i++ {
			_, err = near.Write([]byte("x"))
		}
		if !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("writing to a reader that has stopped gave %v", err)
		}
	})
}
