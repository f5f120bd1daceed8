package overtime

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/omnirelay/leadership/internal/base/backoff"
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
		"only its kernel accepts": {func(c *Contact) { c.Connected(time.Now()) }, 99, timeout},
		"far handshakes":          {func(c *Contact) { c.Connected(time.Now().Add(-roundTrip)) }, 4, 4*roundTrip + Silence},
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
