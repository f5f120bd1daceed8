package apitest

import (
	"testing"
	"time"

	"github.com/omnirelay/leadership/internal/auth/access"
	"github.com/omnirelay/leadership/internal/network/transport"
)

// Plenty is what no test reaches unmeant.
var Plenty = access.Limits{RequestsPerSecond: 1e6, Burst: 1e6, StreamsPerCaller: 100, SessionsPerMember: 1}

// Patient keeps connections in real time alive while the machine is busy or paused.
var Patient = transport.Limits{HandshakeTimeout: time.Minute, IdleTimeout: time.Minute, WriteTimeout: time.Minute}

// NewGate returns a gate for the cluster demo.
func NewGate(t *testing.T, o access.Options, l access.Limits) access.Gate {
	t.Helper()
	o.Cluster = "demo"
	authenticator, err := access.New(o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(authenticator.Close)
	limiter, err := access.NewLimiter(l)
	if err != nil {
		t.Fatal(err)
	}
	return access.Gate{Authenticator: authenticator, Limiter: limiter}
}
