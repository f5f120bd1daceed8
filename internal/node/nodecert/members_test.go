package nodecert

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// connection has a certificate that is 60 days old.
func connection(left, caLeft time.Duration) *tls.ConnectionState {
	cert := func(left time.Duration) *x509.Certificate {
		until := time.Now().Add(left)
		return &x509.Certificate{Raw: []byte(until.String()), NotBefore: time.Now().Add(-60 * day), NotAfter: until}
	}
	return &tls.ConnectionState{VerifiedChains: [][]*x509.Certificate{{cert(left), cert(caLeft)}}}
}

func TestMembersAreWarnedOfUntilTheyRenewOrLeave(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ms := NewMembers()
		expect := func(due uint64, logged string) {
			t.Helper()
			synctest.Wait()
			var log strings.Builder
			ms.Warn(slog.New(slog.NewTextHandler(&log, nil)))
			if _, got := ms.Summary(); got != due || !strings.Contains(log.String(), logged) || logged == "" && log.Len() > 0 {
				t.Errorf("%d are due, and the log is %q; want %d and %q", got, log.String(), due, logged)
			}
		}
		old := connection(9*day, 900*day)
		ms.Observe(t.Context(), "a", old)
		ms.Observe(t.Context(), "bearer", &tls.ConnectionState{})
		expect(0, "")
		time.Sleep(3 * day)
		expect(1, "members=[a]")
		expect(1, "")
		time.Sleep(day)
		expect(1, "members=[a]")

		ms.Observe(t.Context(), "a", connection(90*day, 900*day))
		ms.Observe(t.Context(), "a", old) // on a connection that is still open
		expect(0, "")

		call, end := context.WithCancel(t.Context())
		ms.Observe(call, "b", connection(90*day, 20*day))
		if first, _ := ms.Summary(); len(ms.Expiring) != 1 || time.Until(first) != 20*day {
			t.Errorf("the CA of b is not reported at once; the first expiry is %v", first)
		}
		end()
		expect(1, "members=[b]")
		time.Sleep(keepFor)
		expect(0, "")
	})
}
