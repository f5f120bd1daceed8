package overtime

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/system/backoff"
)

func TestOvertimeLastsWhileTheRegistryAnswers(t *testing.T) {
	const timeout, roundTrip = time.Second, 300 * time.Millisecond
	read := func(c *Contact) {
		near, far := net.Pipe()
		go func() { _, _ = far.Write([]byte{0}) }()
		_, _ = c.Observe(near).Read([]byte{0})
	}
	for name, tc := range map[string]struct {
		each  func(*Contact)
		times int
		want  time.Duration
	}{
		"silent":                  {read, 0, timeout},
		"answering":               {read, 99, timeout + Limit},
		"falling silent":          {read, 5, 5*roundTrip + Silence},
		"failing":                 {func(c *Contact) { c.SetFailing(true); read(c) }, 99, timeout},
		"only its kernel accepts": {func(c *Contact) { c.connected(time.Now()) }, 99, timeout},
		"far handshakes":          {func(c *Contact) { c.connected(time.Now().Add(-roundTrip)) }, 4, 4*roundTrip + Silence},
	} {
		synctest.Test(t, func(t *testing.T) {
			c, began := NewContact(), time.Now()
			go func() {
				for n := 0; n < tc.times && backoff.Sleep(t.Context(), roundTrip); n++ {
					tc.each(c)
				}
			}()
			least, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			extra, cancel := c.Extend(t.Context(), least, began.Add(timeout+Limit))
			defer cancel()
			derived, cancel := context.WithCancel(extra)
			defer cancel()
			if <-derived.Done(); time.Since(began) != tc.want || !errors.Is(derived.Err(), context.DeadlineExceeded) {
				t.Errorf("%s: %v after %v, want a timeout after %v", name, derived.Err(), time.Since(began), tc.want)
			}
		})
	}
}

func TestAPauseIsNotSilence(t *testing.T) {
	const pause = time.Second
	defer func() { sleep = backoff.Sleep }()
	for at := time.Duration(0); at < Silence-Silence/10; at += Silence / 20 {
		synctest.Test(t, func(t *testing.T) {
			c, began := NewContact(), time.Now()
			sleep = func(ctx context.Context, d time.Duration) bool {
				if now := time.Since(began); now <= at && at < now+d {
					d = at + pause - now
				}
				return backoff.Sleep(ctx, d)
			}
			read := at + pause + time.Millisecond // the answer has been waiting in the socket
			defer time.AfterFunc(read, c.Heard).Stop()
			if c.Await(t.Context(), began.Add(Limit)); time.Since(began) != read+Silence {
				t.Errorf("with a pause at %v: silent after %v, want %v", at, time.Since(began), read+Silence)
			}
		})
	}
}

func TestAPauseAcrossTheTimeoutIsNotSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := NewContact()
		least, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		time.Sleep(2 * time.Second)
		woke := time.Now()
		extra, cancel := c.Extend(t.Context(), least, woke.Add(Limit))
		defer cancel()
		if <-extra.Done(); time.Since(woke) != Silence {
			t.Errorf("gave up %v after the pause, want %v", time.Since(woke), Silence)
		}
	})
}
